package store

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// A staged restore changes the records of its volume at three points: it holds them, and then
// either switches them to the restored copy or releases them unchanged. A drill never changes them.

// beginStaged checks that a new restore still applies to the volume's records. A volume without a
// record gets one, so that its service cannot start empty during the restore or after a failure.
func (ch *change) beginStaged(r swarm.Restore) error {
	current := ch.replacedBy(r)
	old, taken := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(r.Volume, r.Node))
	if r.Staging.Copy != "" && old.Moved() && old.Dropped.IsZero() { // the switch takes those files, or sets them aside
		taken = false
	}
	switch {
	case ch.outlivedPreview(r):
		return fmt.Errorf("put restore %s of volume %s: its preview was removed: %w", r.ID, r.Volume, ErrStale)
	case slices.ContainsFunc(current, func(v swarm.KeptVolume) bool { return v.Node == r.Node }):
	case len(current) > 0 || taken:
		return fmt.Errorf("put restore %s of volume %s: the volume has changed nodes: %w", r.ID, r.Volume, ErrStale)
	default:
		ch.writeVolume(swarm.KeptVolume{
			ID: r.Volume, Node: r.Node, Created: ch.now, Asked: ch.operatorCreated(r.Volume), Held: true, Stamp: r.After, Slots: r.Slots,
		})
	}
	return nil
}

// putStaged records a new phase of a staged restore or a drill.
func (ch *change) putStaged(old, next swarm.Restore) error {
	if next.Phase == swarm.RestoreReturning && !ch.canUndo(old, next) {
		return fmt.Errorf("put restore %s of volume %s: the switch to the restored data has begun: %w", next.ID, next.Volume, ErrStale)
	}
	if next.Phase == swarm.RestoreSwitching {
		if next.Problem, next.Staging.Failure = ch.switchBlocker(next); next.Problem != "" {
			next.Phase = swarm.RestoreReturning
		}
	}
	next.Since = ch.now
	put(ch.txn, tableRestores, next)
	ch.marks.stack(next.Service.Stack())
	if next.Staging.Drill {
		if next.Phase == swarm.RestoreReturning && next.Staging.Failure != "" && !next.Staging.Open { // nothing else records this outcome
			text := fmt.Sprintf("the restore drill of volume %s ended without a result: %s", ch.shown(next.Volume), next.Problem)
			if next.Staging.Seed != "" {
				text = fmt.Sprintf("no seed was made of backup %s of volume %s: %s", next.Backup, ch.shown(next.Volume), next.Problem)
			}
			ch.event(swarm.Event{Kind: "backup", Stack: next.Service.Stack(), Node: next.To, Text: text})
		}
		return nil
	}
	ch.markClients(next)
	switch next.Phase {
	case swarm.RestoreHolding:
		ch.holdCopies(next, true)
	case swarm.RestoreResuming:
		ch.switchToStaged(next)
	case swarm.RestoreReturning:
		ch.holdCopies(next, false)
	case swarm.RestoreFailed: // reports of newer copies were ignored during the restore
		for _, node := range list[swarm.Node](ch.txn, tableNodes, byID) {
			disk, _ := ch.reportOf(node.ID).Find(next.Volume)
			ch.followNewerCopy(node, disk)
		}
	}
	if old.Phase == swarm.RestoreSwitching && ch.outlivedPreview(next) {
		ch.releaseAfterSwitch(next)
	}
	if next.Staging.UpgradeTo != "" {
		ch.upgradeEvent(next)
	} else {
		ch.restoreEvent(next)
	}
	return nil
}

// canUndo reports whether a restore in the old phase may still fail.
func (ch *change) canUndo(old, next swarm.Restore) bool {
	if old.Phase == swarm.RestoreSwitching && next.Staging.Failure == swarm.RestoreCanceled {
		return !ch.nodeReady(old.To)
	}
	return old.Phase <= swarm.RestoreSwitching
}

// switchBlocker returns why the volume must not be switched to the staged copy, or "".
func (ch *change) switchBlocker(r swarm.Restore) (string, swarm.RestoreFailure) {
	if ch.outlivedPreview(r) {
		return "its preview was removed", swarm.RestoreCanceled
	}
	if !slices.ContainsFunc(ch.copiesOf(r.Volume), func(v swarm.KeptVolume) bool { return v.Node == r.Node && v.Held && v.Current() }) {
		return "the volume was released or replaced during the restore", ""
	}
	if v, _ := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(r.Volume, r.To)); !v.Dropped.IsZero() {
		return "the node is deleting an old copy of the volume; run the restore again", ""
	}
	if v, _ := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(r.Volume, r.To)); r.To != r.Node && v.Current() && ownership.Remaining(r, v) != "" {
		return "another replica has created its copy on the node; run the restore again", swarm.RestoreInterrupted
	}
	if r.Staging.OnlyIfLost && ch.dataAvailable(r) {
		return "a node is back with the volume's data, which stays in use", swarm.RestoreNotNeeded
	}
	return "", ""
}

// dataAvailable reports whether a reachable node has the recorded data that a restore replaces, or newer data.
func (ch *change) dataAvailable(r swarm.Restore) bool {
	id := r.Volume
	current := slices.DeleteFunc(ch.replacedBy(r), func(v swarm.KeptVolume) bool { return r.Slots != "" && !v.Slots.Overlaps(r.Slots) })
	return slices.ContainsFunc(list[swarm.Node](ch.txn, tableNodes, byID), func(node swarm.Node) bool {
		disk, exists := ch.reportOf(node.ID).Find(id)
		return node.State == swarm.NodeReady && exists && disk.MovedTo == "" && slices.ContainsFunc(current, func(v swarm.KeptVolume) bool {
			return v.Node == node.ID && v.Assigned().Check(disk, exists) == "" || ch.succeeds(disk, v)
		})
	})
}

// holdCopies locks or unlocks the copies that a restore replaces.
func (ch *change) holdCopies(r swarm.Restore, held bool) {
	archiving := func(b swarm.Backup) bool { return b.StopsServices() && b.Ended.IsZero() } // such a backup releases the volume itself
	if !held && slices.ContainsFunc(list[swarm.Backup](ch.txn, tableBackups, byIDPrefix, backupKey(r.Volume, "")), archiving) {
		return
	}
	for _, v := range ch.replacedBy(r) {
		v.Held = held
		ch.writeVolume(ch.reconcileWithReport(v))
	}
}

// switchToStaged makes the restored copy the volume. Other nodes set their copies aside, unless
// replicas that were not restored still need them.
func (ch *change) switchToStaged(r swarm.Restore) {
	if hostdir.IsVolume(r.Volume) {
		ch.switchHostDirectory(r)
		return
	}
	restored := swarm.KeptVolume{
		ID: r.Volume, Node: r.To, Created: ch.now, Asked: ch.operatorCreated(r.Volume), Stamp: r.After, StampState: swarm.StampPending,
		Slots: r.Slots,
	}
	if r.Staging.Undo != "" {
		ch.reviveDeleted(&restored)
	}
	for _, v := range ch.replacedBy(r) {
		if rest := ownership.Remaining(r, v); rest != "" && v.Node != r.To {
			v.Held, v.Slots = false, rest
			ch.writeVolume(v)
			continue
		}
		restored.Slots = restored.Slots.With(v.Slots.List()...)
		_, known := get[swarm.Node](ch.txn, tableNodes, string(v.Node))
		v.Standby.Promotion = swarm.Promotion{} // the restore has overtaken any failover
		ch.redirectFormer(v.ID, v.Node, r.To)
		switch {
		case v.Node == r.To:
			restored.Created, restored.Standby = v.Created, v.Standby // the standby has the old data until its next sync
			if v.Fault != "" {                                        // that data exists nowhere else, so the copy must be set aside, not updated
				restored.Standby = swarm.StandbyCopy{Policy: v.Standby.Policy}
			}
		case known:
			v.Held, v.Dropped, v.Aside, v.Fault = false, ch.now, true, ""
			ch.writeVolume(v)
		default:
			remove(ch.txn, tableVolumes, v)
		}
	}
	ch.writeVolume(ch.reconcileWithReport(restored))
}

// reviveDeleted gives a volume that an undo brings back the lifetime that it had before.
func (ch *change) reviveDeleted(v *swarm.KeptVolume) {
	_, deployed := get[swarm.StackRecord](ch.txn, tableStacks, string(ch.view().VolumeOwner(v.ID)))
	cluster, _ := get[swarm.Cluster](ch.txn, tableCluster, tableCluster)
	if v.Asked = v.Asked || v.ID.Shown() != string(v.ID); !deployed && !v.Asked && !cluster.Settings.Local {
		v.Orphan = ch.now
	}
}

func (ch *change) replacedBy(r swarm.Restore) []swarm.KeptVolume {
	return ownership.ReplacedBy(r, ch.copiesOf(r.Volume))
}

// replacing reports whether a restore may be changing the volume's files, so that the reports of
// nodes cannot be compared with its records.
func (ch *change) replacing(id swarm.VolumeID) bool {
	r, restoring := ch.view().Restoring(id)
	return restoring && (!r.Staged() || r.Phase <= swarm.RestoreSwitching)
}

func (ch *change) operatorCreated(id swarm.VolumeID) bool {
	return slices.ContainsFunc(ch.copiesOf(id), func(v swarm.KeptVolume) bool { return v.Asked })
}

func (ch *change) nodeReady(id swarm.NodeID) bool {
	node, _ := get[swarm.Node](ch.txn, tableNodes, string(id))
	return node.State == swarm.NodeReady
}
