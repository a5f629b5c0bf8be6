package singlewriter

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Diverged returns the replicas of a service that a failed rollback has left serving on other data than that of
// its healthy definition. They may accept writes for any length of time, so finishing the rollback would hide
// those writes. Either definition may be nil.
func Diverged(r swarm.Rollout, healthy, failed *swarm.Service, tasks []swarm.Task) (replicas []swarm.Replica) {
	rollbackFailed := r.Phase == swarm.PhaseFailed && !r.Turned.IsZero()
	if !rollbackFailed || healthy == nil || failed == nil || !Required(failed) {
		return nil
	}
	returned := make(map[swarm.Replica]bool)
	for _, t := range tasks {
		switch {
		case t.Service.Name() != failed.Name, t.Job, t.Run != nil:
		case t.Spec == healthy.Spec && !t.Created.Before(r.Turned):
			returned[t.Replica()] = true
		case t.Spec == failed.Spec && outlasts(t, r) && switchesData(t.Service.Stack(), healthy, failed):
			replicas = append(replicas, t.Replica())
		}
	}
	return slices.DeleteFunc(replicas, func(replica swarm.Replica) bool { return returned[replica] })
}

// outlasts reports whether a task still served after a rollout had ended, or replaces one that did.
func outlasts(t swarm.Task, r swarm.Rollout) bool {
	ended := !t.Status.State.Live() && !t.Status.Since.After(r.Over)
	stopping := t.Desired > swarm.DesiredRun && !t.DesiredAt.After(r.Over)
	served := !t.Status.Healthy.IsZero() && !ended && !stopping
	return served || t.Created.After(r.Over)
}

// switchesData reports whether a service writes different data at one of its mount points.
func switchesData(stack swarm.StackName, before, after *swarm.Service) bool {
	return slices.ContainsFunc(after.Task.Mounts, func(m swarm.Mount) bool {
		same := func(old swarm.Mount) bool {
			return old.Target == m.Target && old.WrittenData(stack) == m.WrittenData(stack) && old.Subpath == m.Subpath
		}
		return m.WrittenData(stack) != "" && !slices.ContainsFunc(before.Task.Mounts, same)
	})
}
