package store

import (
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// BackupTargets returns the cluster's backup targets, sorted by name.
func (v *View) BackupTargets() []swarm.BackupTarget {
	return list[swarm.BackupTarget](v.txn, tableBackupTargets, byID)
}

// BackupTarget returns the backup target with the given name.
func (v *View) BackupTarget(name string) (swarm.BackupTarget, bool) {
	return get[swarm.BackupTarget](v.txn, tableBackupTargets, name)
}

func (ch *change) putBackupTarget(next swarm.BackupTarget) error {
	if next.Name == "" {
		return errors.New("put backup target: name is required")
	}
	put(ch.txn, tableBackupTargets, next)
	ch.event(swarm.Event{Kind: "operator", Text: "backup target " + next.Name + " was set" + ch.byWhom()})
	return nil
}

func (ch *change) dropBackupTarget(name string) error {
	target, ok := get[swarm.BackupTarget](ch.txn, tableBackupTargets, name)
	if !ok {
		return fmt.Errorf("remove backup target %q: %w", name, ErrNotFound)
	}
	remove(ch.txn, tableBackupTargets, target)
	if state, ok := get[swarm.StateBackup](ch.txn, tableStateBackups, name); ok {
		remove(ch.txn, tableStateBackups, state)
	}
	ch.event(swarm.Event{Kind: "operator", Text: "backup target " + name + " was removed" + ch.byWhom()})
	return nil
}
