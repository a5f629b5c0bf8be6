package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/removal"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// besideVolume reports whether a backup's only copy would be lost together with its volume.
func besideVolume(view *store.View, b swarm.Backup) bool {
	node, exists := dataNode(view, b)
	return exists && !b.Offsite.Stored() && b.Node == node
}

// dataNode returns the node that has the data of which b is a backup.
func dataNode(view *store.View, b swarm.Backup) (node swarm.NodeID, exists bool) {
	kept, _ := placement.VolumesNamed(view, b.Volume)
	if b.Slots != "" {
		kept = slices.DeleteFunc(kept, func(v swarm.KeptVolume) bool { return v.Slots != "" && !v.Slots.Overlaps(b.Slots) })
	}
	if len(kept) == 1 {
		return kept[0].Node, true
	}
	return b.From, len(kept) > 0 // each replica has its own data
}

// relocate moves the newest backup that is stored beside its volume to another node. That happens
// in a cluster of one node, and when a volume moves or fails over to a node that has its backups.
func (t *term) relocate(ctx context.Context, volume swarm.VolumeID) error {
	view := t.Store.View()
	if !t.Store.Speaks(swarm.RecoveryLevel) {
		return nil
	}
	for _, b := range slices.Backward(view.BackupsOf(volume)) {
		key := "move " + string(volume) + " " + b.ID
		if !b.Good() || !besideVolume(view, b) || !nodeReady(view, b.Node) || leaving(view, b.Node) || inUse(view, b) || t.retries.Waiting(key) {
			continue
		}
		if Choose(view.Nodes(), b.Node, nil) == b.Node {
			return nil
		}
		if err := t.moveBackup(ctx, view, b); err != nil {
			t.retries.Record(key, err, failureBackoff, failureBackoff)
			return fmt.Errorf("move backup %s of volume %s off the volume's node: %w", b.ID, volume, err)
		}
		return nil
	}
	return nil
}

// leaving reports whether a node is about to be removed. A drain alone moves no backups: the node
// usually returns, and the only other place may be beside their volume.
func leaving(view *store.View, id swarm.NodeID) bool {
	node, _ := view.Node(id)
	return node.Availability == swarm.NodeDrained && node.Labels[removal.Label] != ""
}

// evacuate moves the backups whose only copy is on a leaving node, the newest of each volume first.
func (t *term) evacuate(ctx context.Context) error {
	var errs []error
	for _, b := range slices.Backward(t.Store.View().Backups()) {
		view, key := t.Store.View(), "evacuate "+backupName(b)
		if !leaving(view, b.Node) || !nodeReady(view, b.Node) || !b.Good() || b.Offsite.Stored() || inUse(view, b) || t.retries.Waiting(key) {
			continue
		}
		err := t.moveBackup(ctx, view, b)
		t.retries.Record(key, err, scheduleInterval, time.Minute) // a user is waiting
		if err != nil {
			errs = append(errs, fmt.Errorf("move backup %s of volume %s off %s: %w", b.ID, b.Volume, hostname(view, b.Node), err))
		}
	}
	return errors.Join(errs...)
}

// moveBackup copies a backup to another node, records the new location and deletes the old file.
func (t *term) moveBackup(ctx context.Context, view *store.View, b swarm.Backup) error {
	home, _ := dataNode(view, b)
	nodes := t.storageNodes(ctx, view, home, b.Size)
	if len(nodes) == 0 || nodes[0].node == b.Node || nodes[0].free != unknownSpace && nodes[0].free <= b.Size {
		return errors.New("no other node has enough space")
	}
	return t.rewriteFile(ctx, b, nodes[0].node)
}

// encryptStored replaces the unencrypted files of earlier releases, one at a time. A file that cannot be
// replaced, as on a full disk, stays usable.
func (t *term) encryptStored(ctx context.Context) error {
	var errs []error
	for _, listed := range t.Store.View().Backups() {
		if listed.Encrypted || listed.Node == "" || !listed.Good() {
			continue
		}
		view, key := t.Store.View(), "encrypt "+backupName(listed)
		b, _ := findBackup(view, listed.Volume, listed.ID)
		unchanged := b.Good() && !b.Encrypted && b.Node == listed.Node
		if !unchanged || !nodeReady(view, b.Node) || leaving(view, b.Node) || inUse(view, b) || t.retries.Waiting(key) {
			continue
		}
		err := t.rewriteFile(ctx, b, b.Node)
		t.retries.Record(key, err, time.Minute, 6*time.Hour)
		if err != nil {
			errs = append(errs, fmt.Errorf("encrypt backup %s of volume %s: %w", b.ID, b.Volume, err))
		}
	}
	return errors.Join(errs...)
}

// rewriteFile stores a backup on a node in the current format, records that, and deletes the old file if it
// is on another node.
func (t *term) rewriteFile(ctx context.Context, b swarm.Backup, node swarm.NodeID) error {
	job := "rewrite " + backupName(b)
	if !t.jobs.TryLock(job) {
		return errors.New("the file is already being copied")
	}
	defer t.jobs.Unlock(job)
	if record, _ := findBackup(t.Store.View(), b.Volume, b.ID); record.Node != b.Node {
		return nil
	}
	next := b
	next.Node = node
	copying, cancel := context.WithTimeout(ctx, timeout(swarm.BackupPolicy{}, []swarm.Backup{b}))
	defer cancel()
	if _, err := t.store(copying, &next, func(ctx context.Context, to io.Writer) error { return t.readFile(ctx, b, to) }); err != nil {
		return err
	}
	t.storeManifest(ctx, next)
	amend := store.AmendBackup{Volume: b.Volume, ID: b.ID, Node: &node, Encrypted: next.Encrypted}
	_, err := t.propose(ctx, store.Command{AmendBackup: &amend})
	switch { // after any other error, the record may name either node, so both files stay
	case err == nil && node != b.Node:
		t.deleteFile(ctx, t.Store.View(), b)
	case errors.Is(err, store.ErrNotFound): // deleted in the meantime
		t.deleteFile(ctx, t.Store.View(), next)
	}
	return err
}

// followMove points b to the node that has its file now, and reports whether that is another one. A move
// does not wait for readers that start during it. It records the new node before it deletes the old
// file, so a reader that misses the file finds it here. One that has opened the file can finish.
func (m *Controller) followMove(b *swarm.Backup) bool {
	record, _ := findBackup(m.Store.View(), b.Volume, b.ID)
	if record.Node == "" || record.Node == b.Node {
		return false
	}
	b.Node = record.Node
	return true
}
