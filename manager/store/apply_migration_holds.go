package store

import (
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// A restore that skips migrations also holds them, because any new container could otherwise repeat what the
// restore has undone. A new commit or a retry ends the hold.

// migrationHold returns the hold that a service of a stack has after a restore.
func (ch *change) migrationHold(record swarm.StackRecord, id swarm.ServiceID, r swarm.Restore) swarm.MigrationHold {
	switch earlier := record.Restored[id.Name()]; {
	case !r.Staging.SkipPreStart:
		return swarm.MigrationHold{}
	case earlier.Held() || r.Staging.UpgradeTo != "" || !slices.Contains(r.Staging.Migrations.List(), id):
		return earlier.Hold
	}
	hold := swarm.MigrationHold{Revision: record.Head.Revision, Restore: r.ID}
	for _, member := range ch.view().RestoreSet(r) {
		hold.Restore = max(hold.Restore, member.ID)
	}
	return hold
}

// endMigrationHolds ends the holds for which ends returns true.
func endMigrationHolds(record *swarm.StackRecord, ends func(swarm.MigrationHold) bool) {
	for name, mark := range record.Restored {
		if mark.Held() && ends(mark.Hold) {
			mark.Hold, record.Restored = swarm.MigrationHold{}, maps.Clone(record.Restored)
			record.Restored[name] = mark
		}
	}
}

// releaseMigrations ends the holds of a stack that is about to accept a commit from after their restore.
func releaseMigrations(record *swarm.StackRecord, next swarm.Revision) {
	if next != record.Accepted.Revision && next != record.Healthy.Revision {
		endMigrationHolds(record, func(hold swarm.MigrationHold) bool { return hold.Revision != next })
	}
}

// rerunMigrations ends all holds, and restarts services so that the migrations of the given definitions run. Those
// of other definitions stay complete, because a rollback must not run them on a newer schema.
func (ch *change) rerunMigrations(record *swarm.StackRecord, specs map[string]swarm.Digest) {
	if endMigrationHolds(record, func(swarm.MigrationHold) bool { return true }); len(specs) == 0 {
		return
	}
	marks := map[string]swarm.RestoreMark{}
	maps.Copy(marks, record.Restored)
	for name := range specs {
		marks[name] = swarm.RestoreMark{Index: ch.index, At: ch.now}
	}
	record.Restored, record.Rollout.Completed = marks, slices.Clone(record.Rollout.Completed)
	for i, done := range record.Rollout.Completed {
		if spec, reruns := specs[swarm.DeclaredService(done.Step)]; reruns && done.For != spec {
			record.Rollout.Completed[i].Restore = ch.index
		}
	}
	restart(record, slices.Collect(maps.Keys(specs)))
}
