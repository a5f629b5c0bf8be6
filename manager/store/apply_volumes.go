package store

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// MoveVolumes records one step in moving volumes to another node.
type MoveVolumes struct {
	Node    swarm.NodeID     `cbor:"1,keyasint,omitempty"` // source node
	Volumes []swarm.VolumeID `cbor:"2,keyasint,omitempty"`
	Move    swarm.VolumeMove `cbor:"3,keyasint,omitempty"` // new state of the move
	Return  bool             `cbor:"4,keyasint,omitempty"` // undo a completed move: release the destination's copies and use those left on Node
}

// putVolume records a volume created by an operator. It fails if the volume already exists, unless
// the record is a further copy, for other slots.
func (ch *change) putVolume(volume swarm.KeptVolume) error {
	if volume.ID == "" {
		return errors.New("put volume: id is required")
	}
	if hostdir.IsVolume(volume.ID) {
		ch.putHostVolume(volume)
		return nil
	}
	for _, v := range list[swarm.KeptVolume](ch.txn, tableVolumes, byIDPrefix, string(swarm.ServiceID(volume.ID).Stack())+"/") {
		if v.ID == volume.ID && (volume.Slots == "" || v.Slots.Without(volume.Slots) != v.Slots) {
			return fmt.Errorf("put volume %s: already exists: %w", volume.ID, ErrStale)
		}
	}
	ch.keep(volume)
	ch.event(swarm.Event{Kind: "volume", Node: volume.Node, Text: "volume " + ch.shown(volume.ID) + " was made" + ch.byWhom()})
	return nil
}

// moveVolumes atomically records the progress of a move for all of its volumes. If the move
// succeeds, the destination node owns the volumes. If it fails, the destination must delete its
// partial copies. moveVolumes returns ErrStale if the move has ended, has been superseded, or is
// new and cannot start.
func (ch *change) moveVolumes(m MoveVolumes) error {
	if m.Return {
		return ch.returnVolumes(m)
	}
	volumes := make([]swarm.KeptVolume, 0, len(m.Volumes))
	for _, id := range m.Volumes {
		v, exists := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(id, m.Node))
		begins := !v.Moving() && m.Move.Ended.IsZero() && (v.Move == nil || v.Move.Began.Before(m.Move.Began))
		if !exists || !v.Dropped.IsZero() || v.Moved() || !begins && (!v.Moving() || !v.Move.Began.Equal(m.Move.Began)) {
			return fmt.Errorf("this move of %s is not in progress: %w", id, ErrStale)
		}
		if reason := ch.moveBlocker(v, m.Move); begins && reason != "" {
			return fmt.Errorf("%s cannot move now: %s: %w", id, reason, ErrStale)
		}
		if v.Held && v.Precopying() && !m.Move.Precopy && m.Move.Ended.IsZero() {
			return fmt.Errorf("%s is being backed up: %w", id, ErrStale)
		}
		volumes = append(volumes, v)
	}
	if !m.Move.Ended.IsZero() && m.Move.Problem == "" {
		m.Move.Problem = ch.arrivalProblem(m)
	}
	for _, v := range volumes {
		began, precopying := !v.Moving(), v.Precopying()
		move := m.Move
		move.Precopy = move.Precopy && (began || precopying) // a cancellation may be based on an earlier state
		v.Move = &move
		put(ch.txn, tableVolumes, v)
		if move.Synced && (began || precopying != v.Precopying() || !move.Ended.IsZero()) {
			ch.markUsers(v)
			ch.dropFormer(v.ID, move.To, false)
		}
		if began || !move.Ended.IsZero() { // intermediate progress does not affect tasks
			ch.markOwner(v.ID)
			ch.marks.node(v.Node)
			ch.recordMove(v)
		}
	}
	return nil
}

// markUsers notifies the watchers of every stack that may have a task on a volume.
func (ch *change) markUsers(v swarm.KeptVolume) {
	ch.markOwner(v.ID)
	ch.marks.node(v.Node)
	for task := range ch.tasks.on(v.Node) {
		ch.marks.stack(task.Service.Stack())
	}
}

// returnVolumes undoes a completed move. The copies left on the source node become current again,
// and those on the destination are released.
func (ch *change) returnVolumes(m MoveVolumes) error {
	for _, id := range m.Volumes {
		v, exists := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(id, m.Node))
		if !exists || !v.Moved() || !v.Dropped.IsZero() || !v.Move.Began.Equal(m.Move.Began) {
			return fmt.Errorf("return volume %s: no copy remains on the source node: %w", id, ErrStale)
		}
		move := *v.Move
		move.Problem = m.Move.Problem
		v.Move, v.Standby = &move, swarm.StandbyCopy{}
		if dest, exists := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(id, move.To)); exists {
			v.Orphan, v.Slots = dest.Orphan, dest.Slots
			if dest.Stamp.UID != "" {
				v.Stamp = dest.Stamp
			}
			if err := ch.dropVolumes([]swarm.KeptVolume{{ID: id, Node: move.To, Aside: true}}); err != nil {
				return err
			}
		}
		ch.nextGeneration(&v, v.Stamp)
		ch.writeVolume(v)
		node, _ := get[swarm.Node](ch.txn, tableNodes, string(v.Node))
		ch.event(swarm.Event{Kind: "volume", Node: v.Node, Text: "volume " + ch.shown(id) + " is back on " + nameOf(node) + " with its data from before the move"})
	}
	return nil
}

// moveBlocker returns the reason why a volume cannot start moving to a node, or "".
func (ch *change) moveBlocker(volume swarm.KeptVolume, move swarm.VolumeMove) string {
	if hold := ch.view().HoldOn(volume); hold.Active() {
		return "a " + string(hold.Operation) + " is in progress"
	}
	if volume.Fault != "" {
		return "it " + volume.Fault.Describe()
	}
	for _, other := range list[swarm.KeptVolume](ch.txn, tableVolumes, byIDPrefix, volumeKey(volume.ID, "")) {
		switch {
		case other.Node == move.To && (other.Current() || !move.Synced): // a synced move sets an old copy aside
			return "the destination node already has a volume with that name"
		case other.Moving() && other.Move.To == move.To:
			return "another volume with that name is moving to the destination node"
		}
	}
	return ""
}

// arrivalProblem returns why the destination cannot take over volumes that were copied
// successfully, or "" if it can. If it cannot, the volumes stay on the source node.
func (ch *change) arrivalProblem(m MoveVolumes) string {
	node, exists := get[swarm.Node](ch.txn, tableNodes, string(m.Move.To))
	if !exists {
		return "node " + string(m.Move.To) + " has left the cluster"
	}
	for _, id := range m.Volumes {
		if _, taken := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(id, m.Move.To)); taken {
			return "node " + nameOf(node) + " created its own volume " + ch.shown(id) + " during the move"
		}
	}
	return ""
}

// recordMove records an event for the start or end of a move. At the end, it also creates the
// record for the destination's copy, unless that node already has a volume with the same ID.
func (ch *change) recordMove(v swarm.KeptVolume) {
	node, exists := get[swarm.Node](ch.txn, tableNodes, string(v.Move.To))
	text := "volume " + ch.shown(v.ID) + " "
	switch {
	case v.Moving():
		text += "started moving to " + nameOf(node) + ch.byWhom()
	case v.Move.Problem != "":
		text += "could not be moved to " + nameOf(node) + ": " + v.Move.Problem
	case splits(v):
		text += "was split: slot " + string(v.Move.Slots) + " has its own copy on " + nameOf(node)
	default:
		text += "was moved to " + nameOf(node)
	}
	ch.event(swarm.Event{Kind: "volume", Node: v.Node, Text: text})
	_, taken := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(v.ID, v.Move.To))
	if v.Moving() || !exists || taken || v.Move.Precopy { // until the services stop, the destination has only a standby copy
		return
	}
	dest := swarm.KeptVolume{ID: v.ID, Node: v.Move.To, Created: v.Created, Orphan: v.Orphan, Asked: v.Asked}
	if v.Move.Problem != "" {
		dest.Dropped, dest.Stamp, dest.Aside = ch.now, v.Stamp, v.Move.Synced && v.Standby.Node == dest.Node
	} else if splits(v) {
		// Both copies stay in use, so the new one needs a UID of its own: a later generation would supersede the other.
		dest.Stamp, dest.StampState, dest.Slots = ch.newStamp(dest), swarm.StampPending, v.Move.Slots
		dest.Stamp.Created = cmp.Or(v.Stamp.Created, v.Created) // a later time would mean that it started empty
		v.Slots, v.Move = v.Slots.Without(dest.Slots), nil
		put(ch.txn, tableVolumes, v)
	} else {
		ch.nextGeneration(&dest, v.Stamp)
		dest.Standby, dest.Failover, dest.Slots = standbyAfterMove(v, dest), v.Failover, v.Slots
	}
	put(ch.txn, tableVolumes, ch.reconcileWithReport(dest))
	ch.marks.node(dest.Node)
}

// splits reports whether a move leaves the copy on its source node in use by other slots.
func splits(v swarm.KeptVolume) bool {
	return v.Move.Slots != "" && v.Slots.Without(v.Move.Slots) != ""
}

// standbyAfterMove returns the standby state of a volume that has moved. A copy on a third node stays
// usable, because a move does not change the data.
func standbyAfterMove(old, moved swarm.KeptVolume) swarm.StandbyCopy {
	standby := old.Standby
	if !standby.Usable() || standby.Node == moved.Node || old.StandbyOutdated() {
		return swarm.StandbyCopy{Policy: standby.Policy}
	}
	standby.Stamp, standby.Next = moved.Stamp, ""
	return standby
}
