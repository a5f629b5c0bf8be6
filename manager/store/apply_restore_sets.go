package store

import (
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// The restores of a whole stack form a set. One log entry moves all of them to the switch, or gives all of
// them up, so a leader change cannot separate them. The stack is stopped from the first hold until every
// volume has switched, or none will.

// RestoreSet returns the restores that switch together with r, including r. It returns nil if r is not
// part of a set.
func (v *View) RestoreSet(r swarm.Restore) []swarm.Restore {
	if r.Staging.Set == "" {
		return nil
	}
	return slices.DeleteFunc(v.Restores(), func(other swarm.Restore) bool { return !r.SameSet(other) })
}

// HaltedServices returns the services of a stack that must not run, because their data is being exchanged.
func (v *View) HaltedServices(stack swarm.StackName) (names []string) {
	for r := range each[swarm.Restore](v.txn, tableRestores, byID) {
		for _, id := range r.Halts() {
			if id.Stack() == stack {
				names = append(names, id.Name())
			}
		}
	}
	return names
}

// putMember records a new phase of a restore that is part of a set.
func (ch *change) putMember(old, next swarm.Restore) error {
	others := slices.DeleteFunc(ch.view().RestoreSet(next), func(r swarm.Restore) bool { return r.Key() == next.Key() })
	committed := old.Phase >= swarm.RestoreSwitching
	if next.Phase == swarm.RestoreSwitching {
		for _, r := range append(slices.Clone(others), next) {
			if problem, kind := ch.switchBlocker(r); problem != "" {
				next.Phase, next.Problem, next.Staging.Failure = swarm.RestoreReturning, ch.shown(r.Volume)+": "+problem, kind
			}
		}
	}
	if err := ch.putStaged(old, next); err != nil {
		return err
	}
	for _, before := range others {
		r := before
		switch {
		case committed || r.Phase >= swarm.RestoreSwitching:
			continue
		case next.Phase == swarm.RestoreSwitching:
			r.Phase = swarm.RestoreSwitching
		case next.Phase == swarm.RestoreReturning:
			r.Phase, r.Problem, r.Staging.Failure = swarm.RestoreReturning, "another volume of the stack was not restored", swarm.RestoreWithSet
		default:
			continue
		}
		if err := ch.putStaged(before, r); err != nil {
			return err
		}
	}
	ch.stopForSet(next, committed)
	return nil
}

// stopForSet stops or starts the stack of a set, after one of its restores has entered a phase.
func (ch *change) stopForSet(r swarm.Restore, committed bool) {
	record, found := get[swarm.StackRecord](ch.txn, tableStacks, string(r.Service.Stack()))
	set := ch.view().RestoreSet(r)
	pending := slices.ContainsFunc(set, func(r swarm.Restore) bool { return r.Phase <= swarm.RestoreSwitching })
	failed := slices.ContainsFunc(set, func(r swarm.Restore) bool { return r.Phase >= swarm.RestoreReturning })
	switch {
	case !found:
		return
	case r.Phase == swarm.RestoreHolding && !record.IsStopped():
		record.Stop = swarm.StackStop{By: r.By, At: ch.now, Restore: r.Staging.Set}
	case pending || !record.IsStopped() || record.Stop.Restore != r.Staging.Set:
		return
	case failed && committed: // some volumes may have switched, so an operator decides what runs
		record.Stop.Restore = ""
	default:
		record.Stop.Restore, record.Stop.Started, record.Rollout.Opened = "", ch.now, ch.now
		if record.IsIdle() && !failed { // its migrations have to run
			record.Preview = withIdleSince(record.Preview, time.Time{})
			defer ch.wakeRestOfPreview(record)
		}
	}
	ch.record(record)
}

// restoringAsSet reports whether a restore of the whole stack may still exchange one of its volumes.
func (ch *change) restoringAsSet(stack swarm.StackName) bool {
	return slices.ContainsFunc(ch.view().Restores(), func(r swarm.Restore) bool {
		holds := r.Phase >= swarm.RestoreHolding && r.Phase <= swarm.RestoreSwitching
		return r.Staging.Set != "" && r.Service.Stack() == stack && holds
	})
}

// markClients notifies the stacks of a restore's clients of its new phase, and marks the clients at the switch.
// A service whose migrations are held gets a mark even if it keeps running.
func (ch *change) markClients(r swarm.Restore) {
	for _, id := range swarm.NewServiceSet(slices.Concat(r.Staging.Clients.List(), r.Staging.Migrations.List())...).List() {
		record, found := get[swarm.StackRecord](ch.txn, tableStacks, string(id.Stack()))
		if !found || r.Phase < swarm.RestoreSwitching || r.Phase.Ended() {
			continue
		}
		if r.Phase == swarm.RestoreResuming {
			marks := map[string]swarm.RestoreMark{}
			maps.Copy(marks, record.Restored)
			marks[id.Name()] = swarm.RestoreMark{
				Index: ch.index, At: ch.now, SkipPreStart: r.Staging.SkipPreStart, Hold: ch.migrationHold(record, id, r),
			}
			record.Restored = marks
		}
		ch.record(record) // voids a decision that does not know of the phase
	}
}
