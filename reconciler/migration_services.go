package reconciler

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// A service that others await with service_completed_successfully is usually a migration. Like a pre_start step, it
// is not interrupted, and a rollback does not run it.

// finishesMigration reports whether a task of an outgoing revision keeps running, because stopping it could leave a
// schema half changed. It has until its progress deadline.
func (s *judgement) finishesMigration(t *task) bool {
	if !t.Job || t.replica == nil || !t.holding() || !t.Status.State.Running() {
		return false
	}
	sv, record := t.replica.service, s.view.Record
	if outgoing := sv.want == nil || sv.want.Spec != t.Spec; !outgoing || record.Removing || record.IsStopped() {
		return false
	}
	for _, stack := range []*swarm.Stack{s.view.Accepted, s.view.Healthy} {
		if def := find(stack, sv.name); def != nil && stack.Awaits(sv.name) {
			due := t.Status.Started.Add(deadline(&service{want: def}))
			s.ask(due)
			return s.now.Before(due)
		}
	}
	return false
}

// migrationWait names a migration of an earlier revision that the rollout waits for, or returns "".
func (s *judgement) migrationWait() string {
	if at := slices.IndexFunc(s.tasks, s.finishesMigration); at >= 0 {
		return "waiting for " + s.tasks[at].replica.name() + " of " + s.tasks[at].Revision.Short() + " to finish"
	}
	return ""
}

// hasMigrated reports whether an operator has returned to a revision whose migrations have run on a service's data.
// Many tools fail on a schema that is newer than they know.
func (s *situation) hasMigrated(sv *service) bool {
	record, to := s.view.Record, s.rollout.To.Revision
	at := slices.IndexFunc(record.History, func(e swarm.Ended) bool { return e.Phase == swarm.PhaseHealthy && e.To.Revision == to })
	if at < 0 || to == record.Healthy.Revision {
		return false
	}
	undoneByRestore := to == record.Head.Revision && s.markOf(sv.name).At.After(record.History[at].Over)
	return !undoneByRestore
}

// skipsMigration reports whether a rollout leaves out a service that others await. Files must match the revision that
// uses them, so a service that provides them runs again.
func (s *situation) skipsMigration(sv *service) bool {
	target := s.content(s.rollout.To)
	return target != nil && s.hasMigrated(sv) && target.Awaits(sv.name) && !target.ProvidesFiles(sv.name)
}
