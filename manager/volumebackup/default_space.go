package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file bounds the space that default backups and recovery points take.

// keepManual bounds the manual backups of a volume without x-gitswarm.backup.
var keepManual = swarm.BackupPolicy{Keep: 30}

// leftBehindFor is how long the default backups and recovery points of a deleted volume are kept.
const leftBehindFor = 30 * 24 * time.Hour

// unasked reports whether a backup is automatic: a default backup or a recovery point.
func unasked(b swarm.Backup) bool { return b.Kind == swarm.DefaultBackup || isRecoveryPoint(b) }

// withRoomFor returns the nodes that may store a backup. Default backups take at most a third of the
// space that a node would otherwise have free. A rollout waits for a recovery point, so that may take half of what is left.
func (t *term) withRoomFor(ctx context.Context, view *store.View, backup swarm.Backup, nodes []candidate) ([]candidate, error) {
	if !unasked(backup) || len(nodes) == 0 {
		return nodes, nil
	}
	size := expectedSize(only(siblings(view, backup), func(b swarm.Backup) bool { return b.Files == backup.Files }))
	if meter := t.extensions().volumes; size == 0 && meter != nil {
		size, _, _ = meter.MeasureVolume(ctx, backup.From, backup.Volume) // only an estimate; the node enforces its reserve
	}
	stored := make(map[swarm.NodeID]int64)
	for _, b := range only(view.Backups(), unasked) {
		stored[b.Node] += b.Size
	}
	nodes = slices.DeleteFunc(nodes, func(c candidate) bool {
		needed := 3*size + 2*stored[c.node]
		if isRecoveryPoint(backup) {
			needed = 2 * size
		}
		return c.free != unknownSpace && c.free < needed
	})
	if len(nodes) == 0 {
		return nil, backupError{swarm.BackupNoSpace, fmt.Errorf("no node has the space to spare for a backup of about %s; "+
			"free up space, or add a node or backup target", bytesize.Text(size))}
	}
	return nodes, nil
}

// expiredByDefault is expiredBySlot for a volume without x-gitswarm.backup. It spares the backups without a kind,
// which were made under a policy that has been removed, or by a release that kept them for ever.
func expiredByDefault(policy swarm.BackupPolicy, backups []swarm.Backup, records []swarm.KeptVolume, now time.Time) []swarm.Backup {
	keptManual := make(retained)
	manual := only(backups, isManual)
	for _, b := range only(manual, swarm.Backup.Good) {
		keptManual[b.ID] = true
	}
	for _, b := range expiredBySlot(keepManual, manual, records, now) {
		delete(keptManual, b.ID)
	}
	return only(expiredBySlot(policy, backups, records, now), func(b swarm.Backup) bool {
		failed := !b.Good() && !b.Lost()
		return failed || b.Kind != "" && !keptManual[b.ID]
	})
}

// crowdedOut returns the automatic backups on nodes that are deleted early, because their node is low on
// space or the next backup did not fit. The newest of each kind stays.
func crowdedOut(view *store.View, s target, makers backupMakers) []swarm.Backup {
	backups := ownBackups(view, s, makers)
	didNotFit := len(backups) > 0 && backups[len(backups)-1].Failure == swarm.BackupNoSpace
	return only(backups, func(b swarm.Backup) bool {
		if !unasked(b) || !b.Good() || b.Offsite.Stored() {
			return false
		}
		node, _ := view.Node(b.Node)
		succeeds := func(newer swarm.Backup) bool {
			return newer.ID > b.ID && newer.Kind == b.Kind && newer.Slots == b.Slots && newer.Good()
		}
		return (didNotFit || node.Description.LowSpace != "") && slices.ContainsFunc(backups, succeeds)
	})
}

// pruneLeftBehind deletes the old automatic backups of volumes that no node has and no stack
// writes. The last one takes the volume's recovery windows with it.
func (t *term) pruneLeftBehind(ctx context.Context, makers backupMakers) error {
	var errs []error
	for _, b := range t.Store.View().Backups() {
		key := "prune " + backupName(b)
		if view := t.Store.View(); len(makers[b.Volume]) == 0 && isLeftBehind(view, b, t.Store.Now()) && !t.retries.Waiting(key) {
			err := t.deleteLeftBehind(ctx, view, b)
			t.retries.Record(key, err, failureBackoff, failureBackoff)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// isLeftBehind spares what another cluster has written to a bucket, and gives a cluster that takes a bucket over
// the whole period to deploy its stacks.
func isLeftBehind(view *store.View, b swarm.Backup, now time.Time) bool {
	if !unasked(b) || b.Ended.IsZero() || now.Sub(b.Ended) < leftBehindFor {
		return false
	}
	cluster, _ := view.Cluster()
	bucket, _ := view.BackupTarget(b.Offsite.Target)
	own := b.Epoch == cluster.Epoch && !isForeign(view, b) && now.Sub(bucket.Created) >= leftBehindFor
	return own && len(view.CopiesOf(b.Volume)) == 0 && !inUse(view, b)
}

func (t *term) deleteLeftBehind(ctx context.Context, view *store.View, b swarm.Backup) error {
	if len(view.BackupsOf(b.Volume)) == 1 {
		for _, w := range view.WindowsOf(b.Volume) {
			if w.Ending == continuous.Open || len(w.Bases) == 0 {
				continue
			}
			if err := t.removeWindow(ctx, w, ""); err != nil {
				return fmt.Errorf("delete recovery window %s of volume %s: %w", w.ID, w.Volume, err)
			}
		}
	}
	gone, err := t.deleteCopies(ctx, view, b)
	if gone {
		_, err = t.propose(ctx, store.Command{DropBackup: &b})
	}
	return err
}
