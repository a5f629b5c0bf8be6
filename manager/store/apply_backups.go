package store

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/swarm"
)

// BackupsLevel is the first data level that supports volume backups.
const BackupsLevel = 10

func backupKey(volume swarm.VolumeID, id string) string { return string(volume) + "\x00" + id }

// Backups returns the backups of all volumes, sorted by volume and then oldest first.
func (v *View) Backups() []swarm.Backup { return list[swarm.Backup](v.txn, tableBackups, byID) }

// BackupsOf returns the backups of a volume, oldest first.
func (v *View) BackupsOf(volume swarm.VolumeID) []swarm.Backup {
	return list[swarm.Backup](v.txn, tableBackups, byIDPrefix, backupKey(volume, ""))
}

// putBackup records the start or the end of a backup. A backup that has ended is immutable.
func (ch *change) putBackup(next swarm.Backup) error {
	if next.Volume == "" || next.ID == "" {
		return errors.New("put backup: volume and id are required")
	}
	old, exists := get[swarm.Backup](ch.txn, tableBackups, backupKey(next.Volume, next.ID))
	if exists && !old.Ended.IsZero() {
		return fmt.Errorf("put backup %s of volume %s: already finished: %w", next.ID, next.Volume, ErrStale)
	}
	put(ch.txn, tableBackups, next)
	if next.StopsServices() {
		ch.setHeld(next.Volume, next.From, next.Ended.IsZero())
	}
	ch.markOwner(next.Volume)
	if next.Ended.IsZero() {
		return nil
	}
	name := ch.shownPart(next.Volume, next.Slots)
	text := fmt.Sprintf("volume %s was backed up", name)
	if next.Problem != "" {
		text = fmt.Sprintf("volume %s was not backed up: %s", name, next.Problem)
	} else if next.Warning != "" {
		text += ", with a warning: " + next.Warning
	}
	ch.event(swarm.Event{Kind: "backup", Stack: next.Service.Stack(), Node: next.Node, Text: text})
	return nil
}

// shownPart returns a volume's name for an event, with the replicas unless it has no others.
func (ch *change) shownPart(id swarm.VolumeID, slots swarm.SlotSet) string {
	if slots == "" || volumeslots.Recorded(ch.copiesOf(id)).Without(slots) == "" {
		return ch.shown(id)
	}
	return ch.shown(id) + " of " + volumeslots.Describe(slots)
}

// AmendBackup changes the parts of a finished backup's record that are set.
type AmendBackup struct {
	Volume  swarm.VolumeID     `cbor:"1,keyasint,omitempty"`
	ID      string             `cbor:"2,keyasint,omitempty"`
	Node    *swarm.NodeID      `cbor:"3,keyasint,omitempty"` // the file was copied to this node, or deleted if it is empty
	Offsite *swarm.OffsiteCopy `cbor:"4,keyasint,omitempty"`
	Drill   *swarm.Drill       `cbor:"5,keyasint,omitempty"`

	// Loss is swarm.BackupMissing or swarm.BackupCorrupt, or empty if a lost backup is intact after
	// all. Problem goes with it.
	Loss    *swarm.BackupFailure `cbor:"20,keyasint,omitempty"`
	Problem string               `cbor:"21,keyasint,omitempty"`

	Second *swarm.OffsiteCopy `cbor:"27,keyasint,omitempty"`

	// Size and Tree are those of the archive that an incremental backup was copied to.
	Size int64        `cbor:"28,keyasint,omitempty"`
	Tree swarm.Digest `cbor:"29,keyasint,omitempty"`

	Encrypted bool `cbor:"430,keyasint,omitempty"` // describes the file on Node, and is ignored without it
}

func (ch *change) amendBackup(amend AmendBackup) error {
	backup, ok := get[swarm.Backup](ch.txn, tableBackups, backupKey(amend.Volume, amend.ID))
	if !ok {
		return fmt.Errorf("update backup %s of volume %s: %w", amend.ID, amend.Volume, ErrNotFound)
	}
	if amend.Node != nil {
		backup.Node, backup.Encrypted = *amend.Node, amend.Encrypted
	}
	if amend.Loss != nil {
		backup.Failure, backup.Problem = *amend.Loss, amend.Problem
		text := fmt.Sprintf("backup %s of volume %s is intact again", backup.ID, ch.shown(backup.Volume))
		if backup.Lost() {
			text = fmt.Sprintf("backup %s of volume %s no longer counts: %s", backup.ID, ch.shown(backup.Volume), backup.Problem)
		}
		ch.event(swarm.Event{Kind: "backup", Stack: backup.Service.Stack(), Text: text})
	}
	if amend.Offsite != nil {
		backup.Offsite = *amend.Offsite
	}
	if amend.Second != nil {
		backup.Second = *amend.Second
	}
	if backup.Second.Target == backup.Offsite.Target {
		backup.Second = swarm.OffsiteCopy{}
	}
	backup.Size, backup.Tree = cmp.Or(amend.Size, backup.Size), cmp.Or(amend.Tree, backup.Tree)
	if amend.Drill != nil {
		backup.Drill = *amend.Drill
		text := fmt.Sprintf("backup %s of volume %s passed a restore drill", backup.ID, ch.shown(backup.Volume))
		if backup.Drill.Failed() {
			text = fmt.Sprintf("backup %s of volume %s failed a restore drill: %s", backup.ID, ch.shown(backup.Volume), backup.Drill.Problem)
		}
		if !backup.Drill.Ended.IsZero() {
			ch.event(swarm.Event{Kind: "backup", Stack: backup.Service.Stack(), Text: text})
		}
	}
	put(ch.txn, tableBackups, backup)
	ch.markOwner(amend.Volume)
	return nil
}

// dropBackup removes the record of a backup whose file has been deleted.
func (ch *change) dropBackup(ref swarm.Backup) error {
	backup, ok := get[swarm.Backup](ch.txn, tableBackups, backupKey(ref.Volume, ref.ID))
	if !ok {
		return fmt.Errorf("remove backup %s of volume %s: %w: run `gitswarm backup ls` to list backups", ref.ID, ref.Volume, ErrNotFound)
	}
	remove(ch.txn, tableBackups, backup)
	if ch.by != "" {
		ch.event(swarm.Event{Kind: "backup", Node: backup.Node, Text: fmt.Sprintf("backup %s of volume %s was deleted%s", ref.ID, ch.shown(ref.Volume), ch.byWhom())})
	}
	ch.markOwner(ref.Volume)
	return nil
}
