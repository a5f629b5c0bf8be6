package ownership

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Expiry is what becomes of the volumes that are kept for a limited time.
type Expiry struct {
	Delete []swarm.KeptVolume
	Keep   []swarm.VolumeID // of removed stacks, but something refers to them
}

// Expire decides about the volumes of removed stacks and the copies that moves left behind.
func (x *References) Expire(volumes []swarm.KeptVolume, restores []swarm.Restore, node func(swarm.NodeID) swarm.Node, now time.Time) (e Expiry) {
	for _, v := range volumes {
		// After a cluster restore, a volume may be in use again without the records saying so.
		if home := node(v.Node); !v.Dropped.IsZero() || home.AwaitsVolumeReport() || HoldOn(v, restores).Active() {
			continue
		}
		references := x.To(v.ID)
		switch orphaned := !v.Orphan.IsZero(); {
		case v.Moved() && now.Sub(v.Move.Ended) >= swarm.MovedKept && hasArrived(v, volumes, node):
			e.Delete = append(e.Delete, v)
		case orphaned && len(references) > 0:
			if references[0].Kind != Unreadable && !slices.Contains(e.Keep, v.ID) {
				e.Keep = append(e.Keep, v.ID)
			}
		case orphaned && now.Sub(v.Orphan) >= swarm.VolumeKept:
			v.Aside = !v.Moved()
			e.Delete = append(e.Delete, v)
		}
	}
	return e
}

// moveResultKept is how long a client that follows a move can read the result from the copy that it left.
const moveResultKept = time.Minute

// MayBlockReplica reports whether the copy that a move left should be set aside early. A node has room for one
// copy of a volume, and one of the replicas has none yet. All are the records of that volume.
func MayBlockReplica(moved swarm.KeptVolume, all []swarm.KeptVolume, replicas int, node func(swarm.NodeID) swarm.Node, now time.Time) bool {
	var slots swarm.SlotSet
	for _, v := range all {
		if v.Current() {
			slots = slots.With(v.Slots.List()...)
		}
	}
	if slots == "" || !moved.Dropped.IsZero() || now.Sub(moved.Move.Ended) < moveResultKept || !hasArrived(moved, all, node) {
		return false
	}
	for slot := 1; slot <= replicas; slot++ {
		if !slots.Has(slot) {
			return true
		}
	}
	return false
}

// hasArrived reports whether a moved volume is now on a ready node, even if it has moved again
// since. If not, the old copy may be the only one left.
func hasArrived(volume swarm.KeptVolume, all []swarm.KeptVolume, node func(swarm.NodeID) swarm.Node) bool {
	for range all {
		at := slices.IndexFunc(all, func(v swarm.KeptVolume) bool { return v.ID == volume.ID && v.Node == volume.Move.To })
		if at < 0 || !all[at].Dropped.IsZero() {
			return false
		}
		if volume = all[at]; !volume.Moved() {
			return node(volume.Node).State == swarm.NodeReady
		}
	}
	return false
}
