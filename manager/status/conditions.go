package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Condition is a machine-readable problem of a service, exported as a metric.
// DESIGN.md lists the reasons.
type Condition struct {
	Service swarm.ServiceID
	Reason  string
}

// Conditions returns the conditions of all services except previews, sorted and without duplicates.
func (s Snapshot) Conditions() []Condition { return New(s).Conditions() }

// Conditions presents the page's problems under the reasons that were released before problems had codes.
func (s Status) Conditions() (found []Condition) {
	for _, p := range slices.Concat(s.Problems, s.briefWaits) {
		for _, id := range cmp.Or(p.origin, &origin{}).services {
			if slices.ContainsFunc(s.Stacks, func(stack Stack) bool { return stack.Name == string(id.Stack()) }) {
				found = append(found, Condition{id, p.origin.reason})
			}
		}
	}
	slices.SortFunc(found, func(a, b Condition) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Reason, b.Reason))
	})
	return slices.Compact(found)
}

// writerGrace is longer than a container usually takes to stop.
const writerGrace = 30 * time.Second

// writerProblems reports the replicas that have been waiting for their predecessors to stop, either for longer
// than writerGrace or not. The brief waits are part of every stop-first update, so only Conditions presents them.
func (s Snapshot) writerProblems(brief bool) (found []Problem) {
	for _, r := range s.examined() {
		for _, task := range s.Tasks[r.Name] {
			if awaitsWriter(task, s.Tasks[r.Name]) && brief == (s.Now.Sub(task.Created) <= writerGrace) {
				found = append(found, Problem{
					Code: codeAwaitingWriter, Subject: string(r.Name), Service: task.Service, Since: task.Created,
					Text: s.nameOf(task) + " starts when its predecessor has stopped", Action: action(viewStack, "ps", task.Service),
					Cause:  s.replicaCause(byReplica(s.Tasks[r.Name], task.Service)[task.Replica()]),
					origin: &origin{reason: "awaiting_writer", services: []swarm.ServiceID{task.Service}},
				})
			}
		}
	}
	return found
}

// awaitsWriter reports whether a single-writer task cannot start because an older task is still
// live. The older task either belongs to the same replica or is a single-writer task that is being
// removed.
//
// Only a prepared or unscheduled task counts as waiting. A task that is still pulling its image
// does not.
func awaitsWriter(task swarm.Task, stack []swarm.Task) bool {
	ready := task.Status.State == swarm.TaskPrepared || task.Node == "" && task.Status.State.Live()
	if !task.Exclusive || !ready || task.Desired > swarm.DesiredRun {
		return false
	}
	return slices.ContainsFunc(stack, func(other swarm.Task) bool {
		precedes := other.Replica() == task.Replica() || other.Exclusive && other.Desired == swarm.DesiredRemove
		return precedes && other.Run == nil && other.Status.State.Live() && other.Created.Before(task.Created)
	})
}
