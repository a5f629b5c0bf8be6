// Package runs manages cron jobs and one-off tasks: tasks that are started by a service's schedule
// or by `gitswarm run` and are not replicas. It decides when scheduled runs start and when runs are
// stopped and pruned. It has no side effects, and leaves replicas to the reconciler.
package runs

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// View is the state of one stack, the input to Advance.
type View struct {
	Record   swarm.StackRecord
	Tasks    []swarm.Task          // the stack's runs, sorted by ID
	Down     map[swarm.NodeID]bool // unreachable nodes; their runs may still be running
	Gone     map[swarm.NodeID]bool // nodes that have left the cluster
	Attached map[swarm.TaskID]bool // runs whose client is still connected
	History  int                   // finished runs to keep per service, for their logs

	Services []swarm.Service // desired state of all services in the stack
	Restores []swarm.Restore // of all stacks
	Next     func(line, zone string, after time.Time) (time.Time, error)
}

// Advance computes the next step for all runs of a stack and returns the scheduled runs that are
// due. The caller must call it again whenever the stack changes and at Decision.AskAt.
func Advance(view View, now time.Time) (swarm.Decision, []Start) {
	s := &step{View: view, now: now}
	s.decision.Stack, s.decision.Version = view.Record.Name, view.Record.Version
	for _, task := range view.Tasks {
		s.advance(task)
	}
	s.pruneHistory()
	s.schedules()
	slices.Sort(s.decision.Forget)
	return s.decision, s.starts
}

type step struct {
	View
	now      time.Time
	decision swarm.Decision
	starts   []Start
}

func (s *step) advance(task swarm.Task) {
	live := task.Status.State.Live()
	lost := s.lost(task)
	switch {
	case task.Run.Attached && !s.Attached[task.ID] && (!live || lost):
		s.decision.Forget = append(s.decision.Forget, task.ID)
	case task.Run.Attached && !s.Attached[task.ID]:
		if task.Desired < swarm.DesiredRemove { // its addresses stay reserved until it has ended
			s.desire(task, swarm.DesiredRemove, "run ended")
		}
	case lost:
		s.recordEvent(task, "was lost: its node has left the cluster")
		s.decision.Forget = append(s.decision.Forget, task.ID)
	case live && task.Desired < swarm.DesiredStop && s.Record.IsStopped() && !task.ForRestore() && !task.Created.After(s.Record.Stop.At):
		s.stop(task, "the stack was stopped")
	case live && task.Desired < swarm.DesiredStop && !task.Run.Until.IsZero():
		s.enforceTimeout(task)
	case !live && task.Desired < swarm.DesiredStop: // exited on its own and not yet reported
		exitedAttached := task.Run.Attached && task.Status.State == swarm.TaskFailed // its client reports the exit code
		if task.Status.State != swarm.TaskComplete && !exitedAttached {
			s.recordEvent(task, "failed: "+cmp.Or(task.Status.Message, task.Status.State.String()))
		}
		s.stop(task, "")
	}
}

// lost reports whether task was lost because its node left the cluster.
func (s *step) lost(task swarm.Task) bool {
	return s.Gone[task.Node] && (task.Status.State.Live() || task.Status.State == swarm.TaskLost)
}

// enforceTimeout stops a run that has reached its deadline.
func (s *step) enforceTimeout(task swarm.Task) {
	if s.now.Before(task.Run.Until) {
		s.requeueAt(task.Run.Until)
		return
	}
	s.recordEvent(task, "was stopped: timed out")
	s.stop(task, "timed out")
}

func (s *step) stop(task swarm.Task, reason string) { s.desire(task, swarm.DesiredStop, reason) }

func (s *step) desire(task swarm.Task, desired swarm.Desired, reason string) {
	s.decision.Desire = append(s.decision.Desire, swarm.Desire{Task: task.ID, Desired: desired, Excused: reason, At: s.now})
}

// pruneHistory deletes the finished runs that exceed the history limit. Scheduled and manual runs
// are counted separately. It also deletes all finished runs of removed services.
func (s *step) pruneHistory() {
	type kind struct {
		service   swarm.ServiceID
		scheduled bool
		rerun     bool // other manual runs must not evict it: the failure that it cleared would return
	}
	declared := make(map[string]bool)
	for _, service := range s.Services {
		declared[service.Name] = true
	}
	kept := make(map[kind]int)
	newest := slices.SortedFunc(slices.Values(s.Tasks), func(a, b swarm.Task) int {
		return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(a.ID, b.ID))
	})
	for _, task := range newest {
		if task.Status.State.Live() || task.Run.Attached || s.lost(task) || s.awaitedByRestore(task) {
			continue
		}
		key := kind{task.Service, !task.Run.Due.IsZero(), task.IsSuccessfulRerun()}
		if kept[key]++; kept[key] > max(s.History, 1) || !declared[task.Service.Name()] {
			s.decision.Forget = append(s.decision.Forget, task.ID)
		}
	}
}

// awaitedByRestore reports whether a restore has yet to read how its task ended.
func (s *step) awaitedByRestore(task swarm.Task) bool {
	return task.ForRestore() && task.Desired < swarm.DesiredRemove &&
		slices.ContainsFunc(s.Restores, func(r swarm.Restore) bool { return r.Key() == task.Run.Restore && !r.Phase.Ended() })
}

func (s *step) requeueAt(at time.Time) { requeueAt(&s.decision, at) }

func requeueAt(d *swarm.Decision, at time.Time) {
	if d.AskAt.IsZero() || at.Before(d.AskAt) {
		d.AskAt = at
	}
}

func (s *step) recordEvent(task swarm.Task, text string) {
	s.decision.Events = append(s.decision.Events, swarm.Event{
		Kind: "task", Stack: s.Record.Name, Service: task.Service.Name(), Task: task.ID, Node: task.Node, Revision: task.Revision,
		Text: fmt.Sprintf("%s %s", task.ID, text),
	})
}
