package store

import (
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// BackupTargets returns the cluster's backup targets, sorted by name. In a superseded cluster, all of
// them are read-only.
func (v *View) BackupTargets() []swarm.BackupTarget {
	targets := list[swarm.BackupTarget](v.txn, tableBackupTargets, byID)
	for i := range targets {
		targets[i].ReadOnly = targets[i].ReadOnly || v.superseded()
	}
	return targets
}

// BackupTarget returns the backup target with the given name, as BackupTargets does.
func (v *View) BackupTarget(name string) (swarm.BackupTarget, bool) {
	target, ok := v.ConfiguredBackupTarget(name)
	target.ReadOnly = target.ReadOnly || ok && v.superseded()
	return target, ok
}

// ConfiguredBackupTarget returns a backup target as it was set.
func (v *View) ConfiguredBackupTarget(name string) (swarm.BackupTarget, bool) {
	return get[swarm.BackupTarget](v.txn, tableBackupTargets, name)
}

func (v *View) superseded() bool {
	cluster, _ := v.Cluster()
	return cluster.SupersededBy != ""
}

func (ch *change) putBackupTarget(next swarm.BackupTarget) error {
	if next.Name == "" {
		return errors.New("put backup target: name is required")
	}
	for _, other := range list[swarm.BackupTarget](ch.txn, tableBackupTargets, byID) {
		if next.Default && other.Default {
			other.Default = false
			put(ch.txn, tableBackupTargets, other)
		}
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
	ch.forgetOffsiteCopies(name)
	ch.forgetWindowsOn(name)
	ch.event(swarm.Event{Kind: "operator", Text: "backup target " + name + " was removed" + ch.byWhom()})
	return nil
}

// forgetOffsiteCopies removes the references of finished backups to a target. Backups that have no
// other copy are dropped.
func (ch *change) forgetOffsiteCopies(target string) {
	for _, backup := range list[swarm.Backup](ch.txn, tableBackups, byID) {
		if backup.Offsite.Target != target && backup.Second.Target != target || backup.Ended.IsZero() {
			continue
		}
		switch {
		case backup.Offsite.Target != target:
		case backup.Second.Stored():
			backup.Offsite = backup.Second
		default:
			backup.Offsite = swarm.OffsiteCopy{}
		}
		if backup.Second = (swarm.OffsiteCopy{}); backup.Good() && backup.Node == "" && backup.Offsite.Target == "" {
			remove(ch.txn, tableBackups, backup)
		} else {
			put(ch.txn, tableBackups, backup)
		}
		ch.markOwner(backup.Volume)
	}
}

// ImportBackups records backups that were found on a target or on a node. It replaces the record of
// a failed backup with the same ID, but not that of a running or successful one.
type ImportBackups struct {
	Target  string         `cbor:"1,keyasint,omitempty"`
	Backups []swarm.Backup `cbor:"2,keyasint,omitempty"`
	Node    swarm.NodeID   `cbor:"3,keyasint,omitempty"` // instead of Target

	Complete bool `cbor:"7,keyasint,omitempty"` // all backups on Target are now recorded; see swarm.BackupTarget.Unlisted
}

func (ch *change) importBackups(found ImportBackups) error {
	source := "target " + found.Target
	if found.Node != "" {
		source = "node " + string(found.Node)
	} else if target, ok := get[swarm.BackupTarget](ch.txn, tableBackupTargets, found.Target); !ok {
		return fmt.Errorf("import backups from target %q: %w", found.Target, ErrNotFound)
	} else if found.Complete {
		target.Unlisted = false
		put(ch.txn, tableBackupTargets, target)
	}
	imported := 0
	for _, backup := range found.Backups {
		old, exists := get[swarm.Backup](ch.txn, tableBackups, backupKey(backup.Volume, backup.ID))
		if exists && old.Problem == "" {
			continue
		}
		put(ch.txn, tableBackups, backup)
		ch.markOwner(backup.Volume)
		imported++
	}
	if imported > 0 {
		ch.event(swarm.Event{Kind: "backup", Node: found.Node, Text: fmt.Sprintf("backups imported from %s: %d", source, imported)})
	}
	return nil
}
