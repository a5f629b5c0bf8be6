package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

// Restores returns the restores of all volumes, sorted by volume and then oldest first.
func (v *View) Restores() []swarm.Restore { return list[swarm.Restore](v.txn, tableRestores, byID) }

// putRestore advances a restore to its next phase. It also updates which node has the volume and
// whether tasks may use it.
func (ch *change) putRestore(next swarm.Restore) error {
	if next.Volume == "" || next.ID == "" {
		return errors.New("put restore: volume and id are required")
	}
	old, exists := get[swarm.Restore](ch.txn, tableRestores, backupKey(next.Volume, next.ID))
	if exists && next.Phase <= old.Phase {
		return fmt.Errorf("put restore %s of volume %s: already at or past this phase: %w", next.ID, next.Volume, ErrStale)
	}
	if !exists {
		if running, restoring := ch.view().Restoring(next.Volume); restoring && !running.SameSet(next) {
			return fmt.Errorf("put restore %s of volume %s: another restore is in progress: %w", next.ID, next.Volume, ErrStale)
		}
		if v, _ := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(next.Volume, next.Node)); v.Moving() {
			return fmt.Errorf("put restore %s of volume %s: the volume is moving to another node: %w", next.ID, next.Volume, ErrStale)
		}
	}
	if next.Staged() {
		if !exists && !next.Staging.Drill {
			if err := ch.beginStaged(next); err != nil {
				return err
			}
		}
		if next.Staging.Set != "" {
			return ch.putMember(old, next)
		}
		return ch.putStaged(old, next)
	}
	next.Since = ch.now
	put(ch.txn, tableRestores, next)
	switch next.Phase {
	case swarm.RestoreStopping:
		ch.setHeld(next.Volume, next.Node, true)
	case swarm.RestoreReturning:
		ch.setHeld(next.Volume, next.To, true)
	case swarm.RestoreCopying:
		ch.relocate(next.Volume, next.Node, next.To)
		ch.setHeld(next.Volume, next.To, true)
	case swarm.RestoreStarting:
		if old.Phase == swarm.RestoreCopying {
			ch.setHeld(next.Volume, next.To, false)
		} else {
			ch.relocate(next.Volume, next.Node, next.To)
		}
	case swarm.RestoreFailed:
		if next.Node != "" {
			ch.relocate(next.Volume, next.To, next.Node)
		} else { // the previous data is gone, so the volume is left as it is
			ch.setHeld(next.Volume, next.To, false)
			ch.setHeld(next.Volume, old.Node, false)
		}
	}
	ch.stampRestored(next)
	ch.markOwner(next.Volume)
	ch.restoreEvent(next)
	return nil
}

// restoring reports whether a restore of the volume is in progress.
func (ch *change) restoring(volume swarm.VolumeID) bool {
	_, restoring := ch.view().Restoring(volume)
	return restoring
}

// setHeld locks or unlocks a volume. Tasks cannot use a volume while it is locked (held).
func (ch *change) setHeld(id swarm.VolumeID, node swarm.NodeID, held bool) {
	if v, exists := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(id, node)); exists {
		v.Held = held
		put(ch.txn, tableVolumes, v)
		ch.marks.node(node)
	}
}

// relocate records that a volume has moved between two nodes, and releases the copy on the old
// node. Either node ID may be empty.
func (ch *change) relocate(id swarm.VolumeID, from, to swarm.NodeID) {
	if from == to {
		ch.setHeld(id, to, false)
		return
	}
	if v, exists := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(id, from)); exists {
		v.Held, v.Dropped = false, ch.now
		put(ch.txn, tableVolumes, v)
		ch.marks.node(from)
	}
	if to != "" {
		put(ch.txn, tableVolumes, swarm.KeptVolume{ID: id, Node: to, Created: ch.now, Asked: ch.operatorCreated(id)})
		ch.marks.node(to)
	}
}

// restoredFrom names the data that a restore reads.
func (ch *change) restoredFrom(r swarm.Restore) string {
	backup := "backup " + r.Backup
	if r.Staging.Copy != "" {
		backup = copies.Describe(r.Staging.Copy)
	} else if r.Staging.Window != "" {
		backup = copies.Describe(r.Staging.Window) + " at " + r.Staging.At.UTC().Format(time.DateTime) + " UTC"
	} else if r.Staging.Undo != "" {
		backup = "the data that " + ch.hostname(r.To) + " had set aside"
	}
	if r.Staging.Seed != "" {
		backup = "the seed of " + backup
	}
	if r.Staging.Source != "" {
		backup += " of " + ch.shown(r.Staging.Source)
	}
	return backup
}

func (ch *change) restoreEvent(r swarm.Restore) {
	text, backup := "", ch.restoredFrom(r)
	switch r.Phase {
	case swarm.RestoreStopping, swarm.RestorePreparing:
		text = "started restoring from " + backup + ch.byWhom()
	case swarm.RestoreDone:
		text = "was restored from " + backup
	case swarm.RestoreFailed:
		text = "was not restored from " + backup + ": " + r.Problem
	default:
		return
	}
	ch.event(swarm.Event{Kind: "backup", Stack: r.Service.Stack(), Node: r.To, Text: "volume " + ch.shownPart(r.Volume, r.Slots) + " " + text})
}

// dropRestore removes the record of a finished restore, after the volume's previous data has been
// deleted.
func (ch *change) dropRestore(ref swarm.Restore) error {
	restore, exists := get[swarm.Restore](ch.txn, tableRestores, backupKey(ref.Volume, ref.ID))
	if !exists || !restore.Phase.Ended() {
		return fmt.Errorf("remove restore %s of volume %s: %w, or still in progress", ref.ID, ref.Volume, ErrNotFound)
	}
	remove(ch.txn, tableRestores, restore)
	return nil
}
