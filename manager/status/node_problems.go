package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// nodeProblems detects problems with the nodes of a snapshot.
type nodeProblems struct{ Snapshot }

func (s nodeProblems) all() []Problem {
	var found []Problem
	for _, node := range s.Nodes {
		switch {
		case node.State == swarm.NodeDown:
			found = append(found, s.downNode(node))
		case node.Availability == swarm.NodeDrained:
			found = append(found, s.drainProblem(node)...)
		}
		found = append(found, s.unservedProblem(node)...)
		found = append(found, s.portProblem(node)...)
		found = append(found, s.apiProblem(node)...)
		found = append(found, s.copyProblem(node)...)
	}
	return slices.Concat(found, s.unknownNodes(), s.hostPortProblems(), s.rejectionProblems())
}

// unknownNodes reports nodes that have not contacted the current leader yet, because either the
// node or the leader is new. All of them share one line, because an election can briefly put every
// node in this state.
func (s nodeProblems) unknownNodes() []Problem {
	unknown := slices.DeleteFunc(slices.Clone(s.Nodes), func(n swarm.Node) bool { return n.State != swarm.NodeUnknown })
	if len(unknown) == 0 {
		return nil
	}
	text := "has not reported to the leader yet; its tasks and published ports may not work"
	if len(unknown) > 1 {
		text += fmt.Sprintf(" (+%d more)", len(unknown)-1)
	}
	return []Problem{{Code: codeNodeUnknown, Subject: s.Hostname(unknown[0].ID), Text: text, Action: listNodes}}
}

// rejectionTTL is how long status keeps reporting that a node failed to prepare a task. It is
// measured from the last attempt.
const rejectionTTL = time.Hour

// rejectionProblems reports nodes that failed to prepare a task, usually because of an image pull
// error. The problem clears once the node prepares another task of the same service. For example:
// "w2 could not start shop/web 3m ago: pull registry.example.org/app:1: 401 Unauthorized".
func (s Snapshot) rejectionProblems() []Problem {
	type nodeService struct {
		node    swarm.NodeID
		service swarm.ServiceID
	}
	newest := map[nodeService]swarm.Task{}
	current := map[swarm.ServiceID]swarm.Task{} // newest task per service; failures of other specs are obsolete
	for _, tasks := range s.Tasks {
		for _, task := range tasks {
			if task.Run == nil && !task.Created.Before(current[task.Service].Created) {
				current[task.Service] = task
			}
			key := nodeService{task.Node, task.Service}
			prev, ok := newest[key]
			if tried := rejectedByNode(task) || task.Status.State >= swarm.TaskPrepared; tried && (!ok || prev.Created.Before(task.Created)) {
				newest[key] = task
			}
		}
	}
	texts := map[swarm.NodeID][]string{}
	for key, task := range newest {
		if latest := current[key.service]; latest.Spec != task.Spec && latest.Created.After(task.Created) {
			continue
		}
		if s.lacksDirectory(task) { // the node is not at fault; see lostDirectoryProblems
			continue
		}
		if rejectedByNode(task) && key.node != "" && s.there(key.node) && s.Now.Sub(task.Status.Since) < rejectionTTL && !s.pinnedElsewhere(key.service, key.node) {
			texts[key.node] = append(texts[key.node], fmt.Sprintf("%s %s ago: %s", key.service, Ago(s.Now.Sub(task.Status.Since)), task.Status.Message))
		}
	}
	var found []Problem
	for _, id := range slices.Sorted(maps.Keys(texts)) {
		slices.Sort(texts[id])
		name := s.Hostname(id)
		found = append(found, Problem{Code: codeTaskRejected, Subject: name, Text: "could not start " + FirstFew(texts[id]), Action: action(viewNode, "node ps", name, "-a")})
	}
	return found
}

// pinnedElsewhere reports whether a service has volumes and all of them are on nodes other than the
// given one.
func (s Snapshot) pinnedElsewhere(service swarm.ServiceID, node swarm.NodeID) (pinned bool) {
	record, _ := s.Record(service.Stack())
	references := Snapshot{Stacks: []swarm.StackRecord{record}, Content: s.Content}.references()
	for _, volume := range s.Volumes {
		if volume.Current() && volume.Node != "" && slices.Contains(references.Services(volume.ID), service) {
			if volume.Node == node {
				return false
			}
			pinned = true
		}
	}
	return pinned
}

// rejectedByNode reports whether a task could not be prepared because of a problem on its node,
// rather than a problem in the task's configuration.
func rejectedByNode(task swarm.Task) bool {
	return task.Status.State == swarm.TaskRejected && task.Status.Cause == swarm.CauseEnvironment && task.Excused == ""
}

// downNode reports a node that is down, for example "m3 down for 4m; 2 of 3 managers left, 0 more can fail; 11/12
// tasks rescheduled". The text of unknown length comes last, so that shortening it loses no count. Why a replica
// has not moved is left to its stack's problem.
func (s nodeProblems) downNode(node swarm.Node) Problem {
	name := s.Hostname(node.ID)
	text := fmt.Sprintf("down for %s", Ago(s.Now.Sub(node.Since)))
	if node.Role == swarm.RoleManager {
		text += "; " + s.quorumSummary()
	}
	if lost, moved := s.displacedFrom(node.ID); lost > 0 {
		text += fmt.Sprintf("; %d/%d tasks rescheduled", moved, lost)
	}
	if node.Description.Lacks != "" {
		text += "; cannot run containers: " + node.Description.Lacks
	}
	code := codeNodeDown
	if node.Availability == swarm.NodeDrained {
		code = codeNodeOff
	}
	return Problem{Code: code, Since: node.Since, Subject: name, Text: text, Action: inspectNode(name)}
}

// displacedFrom counts the replicas that were on a node that is down, and how many of them now run
// on another node. Global services are not counted, because they never move.
func (s nodeProblems) displacedFrom(node swarm.NodeID) (lost, moved int) {
	wasOnNode := func(t swarm.Task) bool {
		return t.Node == node && t.Status.State.Live() && (t.Desired <= swarm.DesiredRun || t.Excused != "")
	}
	runsElsewhere := func(t swarm.Task) bool {
		done := t.Job && t.Status.State == swarm.TaskComplete
		return (serves(t) || done) && t.Node != node && s.there(t.Node)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Tasks)) {
		tasks, _ := swarm.SplitRuns(s.Tasks[name])
		counted := map[swarm.Replica]bool{}
		for _, task := range tasks {
			if !wasOnNode(task) || task.Slot == 0 || counted[task.Replica()] {
				continue
			}
			counted[task.Replica()] = true
			lost++
			history := byReplica(tasks, task.Service)[task.Replica()]
			successors := history[slices.IndexFunc(history, func(t swarm.Task) bool { return t.ID == task.ID })+1:]
			if slices.ContainsFunc(successors, runsElsewhere) {
				moved++
			}
		}
	}
	return lost, moved
}

// quorumSummary describes the remaining fault tolerance, for example "2 of 3 managers left, 0 more
// can fail".
func (s nodeProblems) quorumSummary() string {
	var left Count
	for _, node := range s.Nodes {
		if node.Role == swarm.RoleManager {
			left.count(s.votes(node))
		}
	}
	return fmt.Sprintf("%d of %d managers left, %d more can fail", left.Well, left.Of, max(left.Well-(left.Of/2+1), 0))
}

// drainProblem reports the replicas that are still running on a drained node, for example "w3 is
// drained but still runs 2 tasks: shop/db.1; shop/web.4".
func (s nodeProblems) drainProblem(node swarm.Node) []Problem {
	var remaining []string
	for _, name := range slices.Sorted(maps.Keys(s.Tasks)) {
		for _, task := range s.Tasks[name] {
			if task.Node == node.ID && task.Status.State.Running() {
				remaining = append(remaining, string(name)+"/"+swarm.SlotName(task.Service.Name(), task.Slot))
			}
		}
	}
	if len(remaining) == 0 {
		return nil
	}
	subject := s.Hostname(node.ID)
	text := fmt.Sprintf("is drained but still runs %d tasks: %s", len(remaining), FirstFew(remaining))
	if len(remaining) == 1 {
		text = "is drained but still runs 1 task: " + remaining[0]
	}
	if waits := s.jobWaits(node.ID); len(waits) > 0 {
		text += ". " + FirstFew(waits)
	}
	return []Problem{{Code: codeNodeDraining, Subject: subject, Text: text, Action: action(viewNode, "node ps", subject)}}
}

// portProblem reports published ports that another process on the node is listening on. This can
// happen if the process started after the rollout, or was already running when the node joined.
// Ports that a stack is taking over from Docker are ignored.
func (s nodeProblems) portProblem(node swarm.Node) []Problem {
	if node.State == swarm.NodeDown || len(node.Description.BusyPorts) == 0 {
		return nil
	}
	var taken []string
	for _, id := range slices.Sorted(maps.Keys(s.Ports)) {
		if slices.ContainsFunc(s.Stacks, func(r swarm.StackRecord) bool { return r.Name == id.Stack() && r.TakesPorts() }) {
			continue
		}
		for _, port := range s.Ports[id] {
			if slices.ContainsFunc(node.Description.BusyPorts, port.Excludes) {
				taken = append(taken, fmt.Sprintf("%d/%s of %s", port.Published, cmp.Or(port.Protocol, swarm.TCP), id))
			}
		}
	}
	if len(taken) == 0 {
		return nil
	}
	text := fmt.Sprintf("has another process listening on port %s. Stop that process or publish a different port", FirstFew(taken))
	return []Problem{{Code: codePortInUse, Subject: s.Hostname(node.ID), Text: text}}
}
