package store

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file maintains volume stamps. A stamp identifies a volume's data by a UID and a generation.
//
// Volume records are updated in the same log entry that carries a node's volume report, so no task
// can be scheduled in between. A stamp is only ever derived from a report or from another stamp.
// While any voting manager runs an older version, reports are omitted from the log, so no stamps
// are created.

// copiesOf returns the records of a volume on all nodes.
func (ch *change) copiesOf(id swarm.VolumeID) []swarm.KeptVolume { return ch.view().CopiesOf(id) }

// reportOf returns a node's volume report. It returns nil if the node has sent none, or if the
// cluster is waiting for a fresh one.
func (ch *change) reportOf(id swarm.NodeID) *swarm.VolumeReport {
	node, _ := get[swarm.Node](ch.txn, tableNodes, string(id))
	if report := node.Description.Volumes; report != nil && !report.Awaited {
		return report
	}
	return nil
}

// writeVolume writes a volume record and notifies the watchers of its stack and node.
func (ch *change) writeVolume(v swarm.KeptVolume) {
	if !hostdir.IsVolume(v.ID) { // see hostCopiesOf
		put(ch.txn, tableVolumes, v)
	}
	ch.markOwner(v.ID)
	ch.marks.node(v.Node)
}

// observeVolumes updates the volume records from the report in a node's description.
func (ch *change) observeVolumes(node swarm.Node) {
	report := ch.reportOf(node.ID)
	if report == nil {
		return
	}
	for _, disk := range report.Copies {
		ch.followNewerCopy(node, disk)
	}
	for _, old := range volumesOn(ch.txn, node.ID) {
		v := ch.reconcileWithReport(old)
		if v == old {
			continue
		}
		ch.writeVolume(v)
		if v.Fault != "" && v.Fault != old.Fault {
			ch.event(swarm.Event{Kind: "volume", Node: node.ID, Text: fmt.Sprintf("volume %s on %s %s", ch.shown(v.ID), nameOf(node), v.Fault.Describe())})
		}
	}
}

// reconcileWithReport compares a volume record with its node's report, and returns the record with
// an updated stamp and fault.
func (ch *change) reconcileWithReport(v swarm.KeptVolume) swarm.KeptVolume {
	report := ch.reportOf(v.Node)
	if report == nil || !v.Dropped.IsZero() || ch.replacing(v.ID) {
		return v
	}
	disk, exists := report.Find(v.ID)
	unstamped := v.Stamp.UID == "" || v.StampState == swarm.StampNew
	switch {
	case disk.Stamp.UID != "" && (unstamped || disk.Stamp.Satisfies(v.Stamp)):
		if disk.Stamp.Satisfies(v.Stamp) { // a node with an older build drops the epoch
			disk.Stamp.Epoch = max(disk.Stamp.Epoch, v.Stamp.Epoch)
		}
		if v.Stamp.UID == "" { // the files are older than their record
			v.Slots = v.Slots.With(ch.unclaimedSlots(disk).List()...)
		}
		v.Stamp, v.StampState = disk.Stamp, swarm.StampWritten
	case v.Stamp.UID == "":
		v.Stamp, v.StampState = ch.newStamp(v), swarm.StampNew
	}
	v.Fault = ""
	if v.Current() && v.StampState != swarm.StampPending && (exists || !report.Partial) {
		v.Fault = v.Assigned().Check(disk, exists)
	}
	return v
}

// unclaimedSlots returns the slots that are stored with a node's files, and that no current copy has.
func (ch *change) unclaimedSlots(disk swarm.VolumeCopy) swarm.SlotSet {
	slots := disk.Slots
	for _, v := range ch.copiesOf(disk.ID) {
		if v.Current() {
			slots = slots.Without(v.Slots)
		}
	}
	return slots
}

// newStamp returns an identity for a volume that has none. The UID is a hash instead of a random
// value because Apply must be deterministic.
func (ch *change) newStamp(v swarm.KeptVolume) swarm.VolumeStamp {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d %d", v.ID, v.Node, ch.index, ch.now.UnixNano()))
	stamp := swarm.VolumeStamp{UID: hex.EncodeToString(sum[:8]), Generation: 1, Created: v.Created, Since: ch.now, Epoch: ch.view().NextStampEpoch(v.ID, "")}
	for _, old := range ch.copiesOf(v.ID) {
		if !old.Dropped.IsZero() && old.Stamp.Generation >= stamp.Generation {
			stamp.Generation, stamp.Replaces = old.Stamp.Generation+1, old.Stamp.UID
		}
	}
	return stamp
}

// nextGeneration gives a volume the generation that follows the given stamp. The new stamp is
// pending until the node writes it to disk.
func (ch *change) nextGeneration(v *swarm.KeptVolume, from swarm.VolumeStamp) {
	if from.UID != "" {
		v.Stamp, v.StampState, v.Fault = from.Next(ch.now), swarm.StampPending, ""
		v.Stamp.Epoch = ch.view().NextStampEpoch(v.ID, from.Epoch)
	}
}

// NextStampEpoch returns the epoch of a volume's next generation. That is the cluster's, unless data
// from another cluster has brought a later one along: a volume's epoch must never go back.
func (v *View) NextStampEpoch(id swarm.VolumeID, from swarm.Epoch) swarm.Epoch {
	cluster, _ := v.Cluster()
	epoch := max(cluster.Epoch, from)
	for _, record := range v.CopiesOf(id) {
		epoch = max(epoch, record.Stamp.Epoch)
	}
	return epoch
}

// succeeds reports whether files on a node are a later generation of a recorded copy, and this
// cluster's own work.
func (ch *change) succeeds(disk swarm.VolumeCopy, v swarm.KeptVolume) bool {
	cluster, _ := ch.view().Cluster()
	return disk.Stamp.Supersedes(v.Stamp) && cluster.Continues(disk.Stamp)
}

// followNewerCopy switches a volume to the copy on the given node if that copy is newer than the
// recorded one. This can happen after a cluster restore. The older copies are retained, as they are
// after a move.
func (ch *change) followNewerCopy(node swarm.Node, disk swarm.VolumeCopy) {
	if disk.Stamp.UID == "" || disk.MovedTo != "" {
		return
	}
	record, recorded := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(disk.ID, node.ID))
	if recorded && (record.Current() || !disk.Stamp.NewerThan(record.Stamp)) || ch.restoring(disk.ID) {
		return
	}
	records := ch.copiesOf(disk.ID)
	if slices.ContainsFunc(records, func(v swarm.KeptVolume) bool {
		return v.Stamp.Supersedes(disk.Stamp) || v.Current() && v.Stamp.Epoch > disk.Stamp.Epoch && v.Stamp.UID == disk.Stamp.Replaces
	}) {
		return
	}
	external := len(records) == 0 && disk.ID.Shown() != string(disk.ID) // made by `volume create`, so no stack would recreate its record
	older := slices.DeleteFunc(records, func(v swarm.KeptVolume) bool { return !v.Current() || !ch.succeeds(disk, v) })
	if !recorded && len(older) == 0 && !external {
		return
	}
	newer := swarm.KeptVolume{ID: disk.ID, Node: node.ID, Created: disk.Stamp.Created, Asked: record.Asked || external, Stamp: disk.Stamp}
	newer.Slots = ch.unclaimedSlots(disk)
	for _, v := range older {
		newer.Asked, newer.Slots = newer.Asked || v.Asked, newer.Slots.With(v.Slots.List()...)
		v.Move, v.Held, v.Fault = &swarm.VolumeMove{To: node.ID, Began: disk.Stamp.Since, Ended: ch.now}, false, ""
		ch.writeVolume(v)
	}
	ch.writeVolume(newer)
	ch.event(swarm.Event{Kind: "volume", Node: node.ID, Text: fmt.Sprintf(
		"volume %s is now on %s, which has its newest data (generation %d)", ch.shown(disk.ID), nameOf(node), disk.Stamp.Generation)})
}

// adoptVolume makes the copy on a node the newest generation of the volume.
func (ch *change) adoptVolume(adopt AdoptVolume) error {
	disk, exists := ch.reportOf(adopt.Node).Find(adopt.Volume)
	v, recorded := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(adopt.Volume, adopt.Node))
	records := ch.copiesOf(adopt.Volume)
	busy := slices.ContainsFunc(records, func(v swarm.KeptVolume) bool {
		v.Standby = swarm.StandbyCopy{} // an adoption overtakes a failover
		return ch.view().HoldOn(v).Active()
	})
	if !exists || !v.Dropped.IsZero() || busy || ch.restoring(adopt.Volume) {
		return fmt.Errorf("adopt volume %s: its files are missing or are being copied: %w", adopt.Volume, ErrStale)
	}
	if !recorded {
		v = swarm.KeptVolume{ID: adopt.Volume, Node: adopt.Node, Created: ch.now}
	}
	stamp := disk.Stamp
	if stamp.UID == "" {
		stamp = ch.newStamp(v)
		stamp.Created = ch.now // these files may be unrelated to the data in earlier backups
	}
	if !v.Current() { // the slots have gone on with the move
		v.Slots = ""
	}
	v.Slots = v.Slots.With(ch.unclaimedSlots(disk).List()...)
	for _, old := range records {
		if old.Node == adopt.Instead && old.Current() {
			v.Slots = v.Slots.With(old.Slots.List()...)
		}
		stamp.Generation, v.Asked = max(stamp.Generation, old.Stamp.Generation), v.Asked || old.Asked
		if replaced := old.Node == adopt.Instead || old.Node == adopt.Node; replaced && old.Current() && old.Stamp.UID != stamp.UID {
			stamp.Replaces = old.Stamp.UID
		}
	}
	if adopt.Instead != "" {
		if err := ch.dropVolumes([]swarm.KeptVolume{{ID: v.ID, Node: adopt.Instead, Aside: true}}); err != nil {
			return err
		}
	}
	if v.Fault != "" { // the standby copy may be the only one of the lost data, so it must be set aside, not updated
		v.Standby = swarm.StandbyCopy{Policy: v.Standby.Policy}
	}
	v.Move = nil
	ch.nextGeneration(&v, stamp)
	ch.writeVolume(v)
	node, _ := get[swarm.Node](ch.txn, tableNodes, string(v.Node))
	ch.event(swarm.Event{Kind: "volume", Node: v.Node, Text: "volume " + ch.shown(v.ID) + " on " + nameOf(node) + " was adopted" + ch.byWhom()})
	return nil
}

// stampRestored clears a volume's stamp while a restore replaces its files, and sets it again when
// the restore ends. If a failed restore leaves the volume empty, the volume gets a new UID.
func (ch *change) stampRestored(r swarm.Restore) {
	for _, v := range ch.copiesOf(r.Volume) {
		if !v.Current() {
			continue
		}
		v.Stamp, v.StampState, v.Fault = swarm.VolumeStamp{}, swarm.StampWritten, ""
		switch {
		case r.Phase == swarm.RestoreDone:
			ch.nextGeneration(&v, r.After)
		case r.Phase == swarm.RestoreFailed && v.Node == r.Node:
			v.Stamp = r.Before
		}
		ch.writeVolume(ch.reconcileWithReport(v))
	}
}

// removeFromReport removes a deleted volume from its node's stored report. Otherwise the volume
// would stay listed until the node's next report.
func (ch *change) removeFromReport(v swarm.KeptVolume) {
	node, _ := get[swarm.Node](ch.txn, tableNodes, string(v.Node))
	if _, listed := node.Description.Volumes.Find(v.ID); !listed {
		return
	}
	report := *node.Description.Volumes
	report.Copies = slices.DeleteFunc(slices.Clone(report.Copies), func(c swarm.VolumeCopy) bool { return c.ID == v.ID })
	node.Description.Volumes = &report
	put(ch.txn, tableNodes, node)
	ch.marks.written(node.ID)
}
