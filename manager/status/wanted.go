package status

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// wanted is a service as its stack wants it now.
type wanted struct {
	shot Snapshot
	swarm.Service
	id         swarm.ServiceID
	replicas   int    // of a service with slots
	generation uint64 // of the restarts that operators asked for
	reached    uint64 // the highest generation that any of its tasks has
	ends       bool   // its tasks are meant to end
	rolls      bool   // a rollout goes on
	stopped    bool   // a rollout stopped half way: either of its contents is right
	first      bool   // the stack has never been healthy
	restarts   bool   // a restart has yet to begin
}

func (s Snapshot) wantedOf(r swarm.StackRecord, service swarm.Service, tasks []swarm.Task) wanted {
	content, _ := s.ContentOf(Target(r))
	w := wanted{
		shot:    s,
		Service: service, id: swarm.NewServiceID(r.Name, service.Name),
		generation: r.Generation[service.Name],
		ends:       service.Mode.Job() || content != nil && content.Awaits(service.Name),
		rolls:      !r.Rollout.Phase.Ended(),
		first:      r.Healthy.Content == "",
		stopped:    r.Rollout.Phase == swarm.PhasePaused || r.Rollout.Phase == swarm.PhaseFailed,
	}
	w.replicas, _ = r.ReplicasOf(&service)
	if r.Removing || r.IsIdle() && !w.ends {
		w.replicas = 0
	}
	for i := range tasks {
		if tasks[i].Service == w.id {
			w.reached = max(w.reached, tasks[i].Generation)
		}
	}
	w.restarts = w.generation > max(w.reached, r.Rollout.Restarts[service.Name])
	w.stopped = w.stopped && !w.restarts
	return w
}

// byReplica lists those that must have a healthy task, in order.
func (w wanted) slots(lines map[swarm.Replica][]swarm.Task) []swarm.Replica {
	if w.Mode.PerNode() {
		return w.nodeReplicas(lines)
	}

	// A smaller number of replicas keeps any slots: those with healthy tasks first.
	var slots []swarm.Replica
	for replica, line := range lines {
		if slices.ContainsFunc(line, func(t swarm.Task) bool { return t.Desired < swarm.DesiredRemove }) {
			slots = append(slots, replica)
		}
	}
	rank := func(replica swarm.Replica) int {
		line := lines[replica]
		switch newest := line[len(line)-1]; {
		case slices.ContainsFunc(line, func(t swarm.Task) bool { return serves(t) }):
			return 0
		case w.Quorum != "" && newest.Desired <= swarm.DesiredRun && newest.Status.State.Live():
			return 0 // a member that is scaled away does not stand in for a lower slot
		case newest.Desired <= swarm.DesiredRun:
			return 1
		}
		return 2
	}
	slices.SortFunc(slots, func(a, b swarm.Replica) int { return cmp.Or(rank(a)-rank(b), a.Slot-b.Slot) })
	slots = slots[:min(len(slots), w.replicas)]
	for slot := 1; len(slots) < w.replicas; slot++ {
		if replica := (swarm.Replica{Service: w.id, Slot: slot}); !slices.Contains(slots, replica) {
			slots = append(slots, replica)
		}
	}
	slices.SortFunc(slots, func(a, b swarm.Replica) int { return a.Slot - b.Slot })
	return slots
}

// nodeReplicas are the nodes that must have a task of a global service, and those that
// keep one although they take nothing new.
func (w wanted) nodeReplicas(lines map[swarm.Replica][]swarm.Task) []swarm.Replica {
	var nodes []swarm.Replica
	for i := range w.shot.Nodes {
		node := &w.shot.Nodes[i]
		replica := swarm.Replica{Service: w.id, Node: node.ID}
		keeps := node.State != swarm.NodeDown && node.Availability != swarm.NodeDrained && slices.ContainsFunc(lines[replica], serves)
		if w.Fits(node) && (node.Takes() || keeps) {
			nodes = append(nodes, replica)
		}
	}
	slices.SortFunc(nodes, func(a, b swarm.Replica) int { return cmp.Compare(a.Node, b.Node) })
	return nodes
}

// serves reports whether a task is healthy and was not asked to go.
func serves(t swarm.Task) bool {
	return t.Status.State == swarm.TaskHealthy && !t.Status.Unready && t.Desired <= swarm.DesiredRun
}
