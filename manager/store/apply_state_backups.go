package store

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// StateBackups returns the records of the cluster's state backups, sorted by target.
func (v *View) StateBackups() []swarm.StateBackup {
	return list[swarm.StateBackup](v.txn, tableStateBackups, byID)
}

// StateBackup returns the record of a target, which is empty before the first backup.
func (v *View) StateBackup(target string) swarm.StateBackup {
	record, _ := get[swarm.StateBackup](v.txn, tableStateBackups, target)
	record.Target = target
	return record
}

// SiteRecovery returns the record of the cluster's restore from a backup target. It is zero if there was none.
func (v *View) SiteRecovery() swarm.SiteRecovery {
	for _, record := range v.StateBackups() {
		if !record.Recovery.Began.IsZero() {
			return record.Recovery
		}
	}
	return swarm.SiteRecovery{}
}

func (ch *change) putStateBackup(next swarm.StateBackup) error {
	if _, ok := get[swarm.BackupTarget](ch.txn, tableBackupTargets, next.Target); !ok && next.Target != swarm.NoBackupTarget {
		return fmt.Errorf("record state backup to target %q: %w", next.Target, ErrNotFound)
	}
	old, _ := get[swarm.StateBackup](ch.txn, tableStateBackups, next.Target)
	next.KeySaved = next.KeySaved || old.KeySaved // any manager writes these two, so the leader's copy may be stale
	if old.Exported.After(next.Exported) {
		next.Exported = old.Exported
	}
	put(ch.txn, tableStateBackups, next)
	if !slices.Equal(old.Recovering, next.Recovering) || old.Recovery.Active != next.Recovery.Active {
		ch.marks.everything = true // any stack may be waiting for one of the volumes, or for the end
	}
	return nil
}
