package store

import (
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// StateBackups returns the records of the cluster's state backups, sorted by target.
func (v *View) StateBackups() []swarm.StateBackup {
	return list[swarm.StateBackup](v.txn, tableStateBackups, byID)
}

func (ch *change) putStateBackup(next swarm.StateBackup) error {
	if _, ok := get[swarm.BackupTarget](ch.txn, tableBackupTargets, next.Target); !ok {
		return fmt.Errorf("record state backup to target %q: %w", next.Target, ErrNotFound)
	}
	put(ch.txn, tableStateBackups, next)
	return nil
}
