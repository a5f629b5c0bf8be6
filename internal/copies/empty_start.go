package copies

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Abandonment records that a user gave up a volume's data, by abandoning or deleting the volume or by
// approving an empty one. The copies of that data stay in the list, but no longer hold a service.
type Abandonment struct {
	Volume swarm.VolumeID `cbor:"1,keyasint,omitempty"`
	Slots  swarm.SlotSet  `cbor:"2,keyasint,omitempty"` // empty means all
	At     time.Time      `cbor:"3,keyasint,omitzero"`
}

// AbandonedAt returns when the data of a volume's slot was last given up, or the zero time.
func (s State) AbandonedAt(volume swarm.VolumeID, slot int) (at time.Time) {
	for _, a := range s.Abandoned {
		if covers := a.Slots == "" || a.Slots.Has(slot); a.Volume == volume && covers && a.At.After(at) {
			at = a.At
		}
	}
	return at
}

// Unclaimed returns the found files that a task without live data starts on. A cloned disk, whose identity has a
// record, and files that a later generation has superseded are not among them.
func (l List) Unclaimed(records []swarm.KeptVolume) List {
	return l.OfKind(Found).Where(func(c Copy) bool {
		claims := func(v swarm.KeptVolume) bool {
			return v.Node == c.Node || v.Stamp.UID == c.Stamp.UID || v.Stamp.Supersedes(c.Stamp)
		}
		supersedes := func(other Copy) bool { return other.Kind == Found && other.Stamp.Supersedes(c.Stamp) }
		return c.Stamp.UID != "" && !slices.ContainsFunc(records, claims) && !slices.ContainsFunc(l, supersedes)
	})
}

// Awaiting returns the copies that keep a slot from starting with an empty volume. There are none if the slot
// has live or found data, which it uses. Slot 0 is that of a task that can use any data.
// Data whose generation began before an abandonment does not count,
// even if another cluster has backed it up since.
func (l List) Awaiting(slot int, s State) List {
	if len(l) == 0 || !s.canAbandon() {
		return nil
	}
	inUse := slices.Concat(l.OfKind(Live), l.Unclaimed(s.Records))
	has := func(c Copy) bool { return slot == 0 || c.Slots == "" || c.Slots.Has(slot) }
	if slices.ContainsFunc(inUse, has) {
		return nil
	}
	return l.WithoutSeeds().Where(func(c Copy) bool {
		ofOtherReplica := !has(c) || c.Slots == "" && (len(inUse) > 0 || slot > 1)
		// A local cluster ends with its last project, and takes the record of `down --volumes` with it.
		givenUp := s.isAbandoned(c, slot) || c.Kind == Aside && s.Cluster.Settings.Local
		// Files without a stamp are from an older release, and a task on their node has always started on them.
		hasData := c.Defect != Empty && c.Defect != Lost && (c.Kind != Found || c.Stamp.UID != "")
		return hasData && !ofOtherReplica && !givenUp
	})
}

// isAbandoned reports whether a copy's data of a slot was given up. Slot 0 means all that the copy has.
func (s State) isAbandoned(c Copy, slot int) bool {
	slots := []int{slot}
	if slot == 0 {
		slots = cmp.Or(c.Slots, "1").List()
	}
	return !slices.ContainsFunc(slots, func(slot int) bool {
		at := s.AbandonedAt(c.Volume, slot)
		return at.IsZero() || c.Stamp.Since.After(at)
	})
}

// canAbandon reports whether all managers can store an Abandonment. Until then, a hold would have no way out.
func (s State) canAbandon() bool {
	for i := range s.Nodes {
		if node := &s.Nodes[i]; node.Role == swarm.RoleManager && node.Description.Level < swarm.ChangeLevel {
			return false
		}
	}
	return true
}
