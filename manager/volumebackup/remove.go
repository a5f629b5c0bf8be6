package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	deleteTimeout = time.Minute

	// maxFailedRecords is how many records without a usable copy wait for their leftovers to be
	// deleted. Older ones are dropped without that.
	maxFailedRecords = 10
)

// inUse reports whether a restore or drill is reading a backup.
func inUse(view *store.View, b swarm.Backup) bool {
	return slices.ContainsFunc(view.Restores(), func(r swarm.Restore) bool {
		source := r.Staging.Source
		return r.Phase < swarm.RestoreDone && r.Backup == b.ID && (source == b.Volume || source == "" && r.Volume == b.Volume)
	})
}

// irreplaceable reports whether an expired backup is needed because of the state of the newer ones:
// they are all on lost nodes, or would all be lost together with the volume.
func irreplaceable(view *store.View, b swarm.Backup) bool {
	if !b.Good() || b.Drill.Failed() || lostWithNode(view, b) {
		return false
	}
	records := recordsOf(view, b.Volume)
	return !slices.ContainsFunc(readableSiblings(view, b), func(newer swarm.Backup) bool {
		sameData := newer.Identity(records).Created.Equal(b.Identity(records).Created)
		asSafe := besideVolume(view, b) || !besideVolume(view, newer)
		return newer.ID > b.ID && sameData && !newer.Drill.Failed() && !newer.Temporary && asSafe
	})
}

// expired returns the backups that a target's policy no longer retains.
func (t *term) expired(view *store.View, s target, makers backupMakers) []swarm.Backup {
	now := t.Store.Now()
	if record, _ := view.Stack(s.service.Stack()); record.IsStopped() {
		now = record.Stop.At // no new backups replace those that would age out
	}
	backups, records := ownBackups(view, s, makers), recordsOf(view, s.volume)
	if s.defaulted {
		return expiredByDefault(s.policy, backups, records, now)
	}
	return expiredBySlot(s.policy, backups, records, now)
}

// applyRetention deletes the backups that a target's policy no longer retains.
func (t *term) applyRetention(ctx context.Context, s target, makers backupMakers) error {
	var errs []error
	leftovers := 0
	for _, expired := range slices.Concat(t.expired(t.Store.View(), s, makers), crowdedOut(t.Store.View(), s, makers)) {
		view := t.Store.View() // deleting takes time, during which a restore may start or a node may fail
		b, err := findBackup(view, s.volume, expired.ID)
		if err != nil || inUse(view, b) || irreplaceable(view, b) || t.keptForSet(ctx, view, b, makers) {
			continue
		}
		leftover := !b.Good() || b.Node == "" && !b.Offsite.Stored()
		if leftover {
			leftovers++
		}
		if gone, err := t.deleteCopies(ctx, view, b); !gone && (!leftover || leftovers <= maxFailedRecords) {
			errs = append(errs, err)
			continue
		}
		if _, err := t.propose(ctx, store.Command{DropBackup: &b}); err != nil {
			return fmt.Errorf("delete backup %s of volume %s: %w", b.ID, b.Volume, err)
		}
	}
	return errors.Join(errs...)
}

// deleteCopies deletes the copies of an expired backup and reports whether none is left. A copy
// that is locked or unreachable does not hold up the deletion of the other.
func (t *term) deleteCopies(ctx context.Context, view *store.View, b swarm.Backup) (gone bool, err error) {
	offsiteGone, key := b.Offsite.Target == "", "delete from "+b.Offsite.Target+" "+string(b.Volume)
	if !offsiteGone && !b.Offsite.Locked.After(t.Store.Now()) && !t.retries.Waiting(key) {
		deleting, cancel := context.WithTimeout(ctx, deleteTimeout)
		defer cancel()
		err = t.deleteOffsite(deleting, b)
		offsiteGone = err == nil
		if locked, ok := errors.AsType[*offsite.LockedError](err); ok && locked.Until.After(t.Store.Now()) {
			err = nil
		} else if err != nil {
			t.retries.Record(key, err, failureBackoff, failureBackoff)
		}
	}
	fileGone := t.deleteFile(ctx, view, b)
	if fileGone && !offsiteGone && b.Node != "" && b.Good() {
		_, amendErr := t.propose(ctx, store.Command{AmendBackup: &store.AmendBackup{Volume: b.Volume, ID: b.ID, Node: new(swarm.NodeID)}})
		err = errors.Join(err, amendErr)
	}
	return fileGone && offsiteGone, err
}

// RemoveBackup deletes a backup.
func (m *Controller) RemoveBackup(ctx context.Context, volume swarm.VolumeID, id, by string) error {
	if err := m.removeBackup(ctx, volume, id, by); err != nil {
		return fmt.Errorf("delete backup %s of volume %s: %w", id, m.Store.View().VolumeName(volume).Shown(), err)
	}
	return nil
}

func (m *Controller) removeBackup(ctx context.Context, volume swarm.VolumeID, id, by string) error {
	if err := m.cancelAutomaticDrill(ctx, volume, id); err != nil {
		return err
	}
	view := m.Store.View()
	if w, ok := view.Window(volume, id); ok {
		return m.removeWindow(ctx, w, by)
	}
	backup, err := findBackup(view, volume, id)
	switch {
	case err != nil:
		return err
	case backup.Ended.IsZero():
		return fmt.Errorf("in use; wait for the backup to finish, or run `gitswarm volume backup %s --cancel`", view.VolumeName(volume).Shown())
	case inUse(view, backup):
		return errors.New("in use; wait for the restore or drill to finish")
	}
	if backup.Offsite.Target != "" {
		if err := m.deleteOffsite(ctx, backup); err != nil {
			return err
		}
	}
	if !m.deleteFile(ctx, view, backup) {
		return fmt.Errorf("node %s is unreachable; try again later, or remove the node", hostname(view, backup.Node))
	}
	_, err = m.propose(ctx, store.Command{By: by, DropBackup: &backup})
	return err
}

// findBackup returns the record of a backup.
func findBackup(view *store.View, volume swarm.VolumeID, id string) (swarm.Backup, error) {
	backups := view.BackupsOf(volume)
	if at := slices.IndexFunc(backups, func(b swarm.Backup) bool { return b.ID == id }); at >= 0 {
		return backups[at], nil
	}
	return swarm.Backup{}, errors.New("not found")
}

// deleteFile deletes a backup's file from its node and reports whether it is gone.
func (m *Controller) deleteFile(ctx context.Context, view *store.View, b swarm.Backup) bool {
	return m.deleteOnNode(ctx, view, b.Node, swarm.BackupRequest{Volume: b.Volume, ID: b.ID, Task: swarm.RemoveBackup})
}

// deleteOnNode sends a delete request to a node and reports whether the data is gone. Data on a
// node that has left the cluster counts as gone.
func (m *Controller) deleteOnNode(ctx context.Context, view *store.View, id swarm.NodeID, request swarm.BackupRequest) bool {
	node, known := view.Node(id)
	if !known || node.State != swarm.NodeReady {
		return !known
	}
	ctx, cancel := context.WithTimeout(ctx, deleteTimeout)
	defer cancel()
	if err := m.Nodes.ServeBackup(ctx, id, request); err != nil {
		m.Log.Warn("failed to delete old backup; will retry", "volume", request.Volume, "backup", request.ID, "node", id, "err", err)
		return false
	}
	return true
}
