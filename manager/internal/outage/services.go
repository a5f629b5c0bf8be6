package outage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control/outageplan"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// A replica is a slot, or the node of a global service, before and after the outage.
type replica struct {
	swarm.Replica
	service swarm.Service
	tasks   []swarm.Task // before, oldest first
	later   []swarm.Task // after, oldest first

	from, to swarm.NodeID // where it runs before and after; empty if it does not
	stops    bool         // it runs before, and is stopped by the outage
}

// replicasOf returns the replicas of a stack, sorted by service and slot.
func (c *comparison) replicasOf(record swarm.StackRecord) (replicas []replica) {
	before, after := byReplica(c.before.Tasks[record.Name]), byReplica(c.after.Tasks[record.Name])
	target, _ := c.before.ContentOf(status.Target(record))
	healthy, _ := c.before.ContentOf(record.Healthy)
	for _, id := range slices.SortedFunc(maps.Keys(before), func(a, b swarm.Replica) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.Node, b.Node))
	}) {
		r := replica{Replica: id, tasks: before[id], later: after[id]}
		service, wanted := target.Service(id.Service.Name())
		if r.service = service; !wanted {
			r.service, _ = healthy.Service(id.Service.Name())
		}
		r.from, r.to = runsOn(r.tasks, c.wasUp), runsOn(r.later, c.isUp)
		if c.report.Managers.QuorumLost && r.service.Task.Leased {
			r.to = ""
		}
		// A rollout or a rebalance may move or remove other replicas in the same time.
		r.stops = r.from != "" && (runsOn(r.tasks, c.isUp) == "" || r.to == "" && wanted && isWanted(r.later) ||
			record.Preview != nil && r.evicted())
		replicas = append(replicas, r)
	}
	return replicas
}

// evicted reports whether a running task is stopped for an outside reason. Its successor may get the same node.
func (r replica) evicted() bool {
	return slices.ContainsFunc(r.tasks, func(old swarm.Task) bool {
		return old.Status.State.Running() && old.Desired == swarm.DesiredRun &&
			slices.ContainsFunc(r.later, func(t swarm.Task) bool { return t.ID == old.ID && t.Excused != "" })
	})
}

func byReplica(tasks []swarm.Task) map[swarm.Replica][]swarm.Task {
	replicas, _ := swarm.SplitRuns(tasks)
	slices.SortStableFunc(replicas, func(a, b swarm.Task) int { return a.Created.Compare(b.Created) })
	found := make(map[swarm.Replica][]swarm.Task)
	for _, task := range replicas {
		found[task.Replica()] = append(found[task.Replica()], task)
	}
	return found
}

// runsOn returns the node of the newest task that runs and is meant to, or "".
func runsOn(tasks []swarm.Task, up func(swarm.NodeID) bool) swarm.NodeID {
	for _, task := range slices.Backward(tasks) {
		if task.Status.State.Running() && task.Desired == swarm.DesiredRun && up(task.Node) {
			return task.Node
		}
	}
	return ""
}

func isWanted(tasks []swarm.Task) bool {
	return slices.ContainsFunc(tasks, func(t swarm.Task) bool { return t.Desired <= swarm.DesiredRun })
}

func (c *comparison) addServices(record swarm.StackRecord, replicas []replica) {
	for len(replicas) > 0 {
		s := outageplan.AffectedService{Service: replicas[0].Service, Preview: record.Preview != nil}
		for ; len(replicas) > 0 && replicas[0].Service == s.Service; replicas = replicas[1:] {
			if r := replicas[0]; r.from != "" {
				add(&s.Availability, r)
				if r.stops {
					s.Replicas = append(s.Replicas, c.describeReplica(r, s.Preview))
				}
			}
		}
		if len(s.Replicas) > 0 {
			judge(&s.Availability, 1)
			s.Summary = summary(s)
			c.report.Services = append(c.report.Services, s)
		}
	}
}

func (c *comparison) describeReplica(r replica, preview bool) outageplan.AffectedReplica {
	quorumLost := c.report.Managers.QuorumLost
	described := outageplan.AffectedReplica{Slot: r.Slot, From: c.before.Hostname(r.from), Preempted: preview && !quorumLost && !c.fails(r.from)}
	switch {
	case r.to != "":
		described.To = c.after.Hostname(r.to)
	case quorumLost && !c.fails(r.from):
		described.Reason = "automatic failover needs a lease from the managers"
	case r.Slot == 0:
		described.Reason = "a global service has one replica per node"
	case quorumLost:
		described.Reason = "the managers have no quorum"
	default:
		described.Reason = c.obstacle(r)
	}
	return described
}

// obstacle returns the scheduler's or the node's reason why a replica has no running task.
func (c *comparison) obstacle(r replica) string {
	for _, task := range slices.Backward(r.later) {
		if slices.ContainsFunc(r.tasks, func(old swarm.Task) bool { return old.ID == task.ID && old.Node != "" }) {
			break
		}
		if message := task.Status.Message; message != "" {
			name := string(r.Service.Stack()) + "/" + swarm.SlotName(r.Service.Name(), r.Slot)
			for _, prefix := range []string{name + " cannot start: ", "no suitable node for " + name + ": "} {
				message = strings.TrimPrefix(message, prefix)
			}
			return status.HostNames(c.after.Nodes).Replace(message)
		}
	}
	if !slices.ContainsFunc(c.after.Nodes, func(n swarm.Node) bool { return n.Takes() }) {
		return "no replacement starts, because no other node accepts tasks"
	}
	return "no replacement starts in the stack's present state; see `gitswarm status " + string(r.Service.Stack()) + "`"
}

// add counts a replica that is available before the outage.
func add(a *outageplan.Availability, r replica) {
	a.Before++
	a.During += count(!r.stops)
	a.After += count(!r.stops || r.to != "")
}

// summary names up to a few replicas for each thing that happens to them.
func summary(s outageplan.AffectedService) string {
	var parts, reasons []string
	waiting := make(map[string][]string)
	for _, r := range s.Replicas {
		name := swarm.SlotName(s.Service.Name(), r.Slot)
		if r.Slot == 0 {
			name = s.Service.Name() + "@" + r.From
		}
		if r.Preempted {
			name += " (preempted)"
		}
		if r.To != "" {
			parts = append(parts, name+" restarts on "+r.To)
		} else if waiting[r.Reason] = append(waiting[r.Reason], name); len(waiting[r.Reason]) == 1 {
			reasons = append(reasons, r.Reason)
		}
	}
	for i, reason := range reasons {
		reasons[i] = waiting[reason][0] + " waits: " + reason
		if others := len(waiting[reason]) - 1; others > 0 {
			reasons[i] = fmt.Sprintf("%s and %d more wait: %s", waiting[reason][0], others, reason)
		}
	}
	return strings.Trim(status.FirstFew(reasons)+"; "+status.FirstFew(parts), "; ")
}
