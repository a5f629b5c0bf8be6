package store

import (
	"cmp"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// UpdateStandby changes the standby state of volumes that are synced together. Exactly one of the
// fields after Volumes is set.
type UpdateStandby struct {
	Node    swarm.NodeID     `cbor:"1,keyasint,omitempty"` // node that holds the volumes
	Volumes []swarm.VolumeID `cbor:"2,keyasint,omitempty"`

	Copies   []swarm.StandbyCopy `cbor:"3,keyasint,omitempty"` // new state of the copy of each of Volumes
	Begin    swarm.NodeID        `cbor:"4,keyasint,omitempty"` // start a failover to this node
	Abandon  string              `cbor:"5,keyasint,omitempty"` // end the failover in progress, for this reason
	Complete *CompleteFailover   `cbor:"6,keyasint,omitempty"`
	Discard  *DiscardFiles       `cbor:"7,keyasint,omitempty"`
	Retired  bool                `cbor:"8,keyasint,omitempty"` // only announce that Node has set its standby copies aside
	Earlier  *swarm.StandbyCopy  `cbor:"9,keyasint,omitempty"` // new KeptVolume.EarlierStandby
}

// DiscardFiles makes a node remove volume directories that the cluster has no record of.
type DiscardFiles struct {
	Aside bool `cbor:"1,keyasint,omitempty"` // see KeptVolume.Aside
}

func (ch *change) updateStandby(update UpdateStandby) error {
	switch {
	case update.Discard != nil:
		return ch.discardFiles(update)
	case update.Retired:
		for _, id := range update.Volumes {
			ch.volumeEvent(id, update.Node, "has an old standby copy on "+ch.hostname(update.Node)+", which keeps it for one day in volumes/.aside under its data directory")
		}
		return nil
	}
	var volumes []swarm.KeptVolume
	for _, id := range update.Volumes {
		v, ok := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(id, update.Node))
		if !ok || !v.Current() {
			return fmt.Errorf("update standby of volume %s: it is no longer on node %s: %w", id, update.Node, ErrStale)
		}
		if ends := update.Abandon != "" || update.Complete != nil; ends != v.FailingOver() {
			return fmt.Errorf("update standby of volume %s: a failover has begun or ended: %w", id, ErrStale)
		}
		volumes = append(volumes, v)
	}
	switch {
	case update.Begin != "":
		return ch.beginFailover(volumes, update.Begin)
	case update.Complete != nil:
		return ch.completeFailover(volumes, *update.Complete)
	case update.Abandon != "":
		ch.abandonFailover(volumes, update.Abandon)
		return nil
	case update.Earlier != nil:
		for _, v := range volumes {
			v.EarlierStandby = *update.Earlier
			put(ch.txn, tableVolumes, v)
			ch.markOwner(v.ID)
		}
		return nil
	case len(update.Copies) != len(volumes):
		return fmt.Errorf("update standby: got %d copies for %d volumes", len(update.Copies), len(volumes))
	}
	for i, v := range volumes {
		ch.putStandby(v, update.Copies[i])
	}
	return nil
}

// putStandby records the state of a volume's copy. A routine sync causes no event.
func (ch *change) putStandby(v swarm.KeptVolume, next swarm.StandbyCopy) {
	old := v.Standby
	v.Standby = next
	put(ch.txn, tableVolumes, v)
	ch.markOwner(v.ID)
	if old.Usable() != next.Usable() || old.Complete != next.Complete {
		ch.marks.node(v.Node) // for AssignedVolume.Unsynced
	}

	if next.Usable() && (!old.Usable() || old.Node != next.Node) {
		ch.volumeEvent(v.ID, next.Node, "has a standby copy on "+ch.hostname(next.Node))
	}
	if next.Usable() {
		ch.dropFormer(v.ID, next.Node, true)
	}
	if old.Usable() && next.Node == "" {
		ch.volumeEvent(v.ID, old.Node, "no longer has a standby copy on "+ch.hostname(old.Node)+ch.byWhom())
	}
	if next.Problem != "" && old.Problem == "" {
		ch.volumeEvent(v.ID, v.Node, "has a problem with its standby copy: "+next.Problem)
	}
	if next.Waiting != "" && next.Waiting != old.Waiting {
		ch.volumeEvent(v.ID, v.Node, "does not fail over automatically: "+next.Waiting)
	}
}

// dropFormer gives up the copy that an earlier move left on a node, because newer data arrives there
// and a node has only one record for each volume. The files are set aside, unless the newer data is
// complete and known to descend from them.
func (ch *change) dropFormer(id swarm.VolumeID, node swarm.NodeID, complete bool) {
	former, ok := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(id, node))
	if !ok || !former.Moved() || !former.Dropped.IsZero() {
		return
	}
	if complete && ch.now.Sub(former.Move.Ended) < time.Minute { // a client that follows the move reads its result here
		return
	}
	former.Dropped, former.Aside = ch.now, !complete || !former.Move.Synced
	ch.writeVolume(former)
	ch.redirectFormer(id, node, former.Move.To)
}

// redirectFormer updates the copies left by moves to a node whose record goes away, so that they
// still lead to the current volume and expire.
func (ch *change) redirectFormer(id swarm.VolumeID, from, to swarm.NodeID) {
	for _, v := range ch.copiesOf(id) {
		if v.Moved() && v.Dropped.IsZero() && v.Move.To == from && v.Node != to {
			move := *v.Move
			move.To, v.Move = to, &move
			ch.writeVolume(v)
		}
	}
}

func (ch *change) discardFiles(update UpdateStandby) error {
	for _, id := range update.Volumes {
		disk, exists := ch.reportOf(update.Node).Find(id)
		if _, recorded := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(id, update.Node)); recorded || !exists {
			return fmt.Errorf("discard files of volume %s: they are gone or in use: %w", id, ErrStale)
		}
		ch.writeVolume(swarm.KeptVolume{ID: id, Node: update.Node, Created: ch.now, Dropped: ch.now, Aside: update.Discard.Aside, Stamp: disk.Stamp})
		ch.volumeEvent(id, update.Node, "had unused files on "+ch.hostname(update.Node)+", which were removed"+ch.byWhom())
	}
	return nil
}

func (ch *change) volumeEvent(id swarm.VolumeID, node swarm.NodeID, text string) {
	ch.event(swarm.Event{Kind: "volume", Node: node, Text: "volume " + ch.shown(id) + " " + text})
}

// hostname returns a node's host name, or its ID if the node has left the cluster.
func (ch *change) hostname(id swarm.NodeID) string {
	node, _ := get[swarm.Node](ch.txn, tableNodes, string(id))
	return cmp.Or(node.Description.Hostname, string(id))
}
