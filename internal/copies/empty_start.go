package copies

import (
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

// AbandonedAt returns when the data of a volume's slot was last given up, or the zero time. Slot 0 stands
// for a task without a slot, which any abandonment of the volume covers.
func (s State) AbandonedAt(volume swarm.VolumeID, slot int) (at time.Time) {
	for _, a := range s.Abandoned {
		if covers := a.Slots == "" || slot == 0 || a.Slots.Has(slot); a.Volume == volume && covers && a.At.After(at) {
			at = a.At
		}
	}
	return at
}

// Awaiting returns the copies that keep a slot from starting with an empty volume, the newest data first.
// There are none if the slot has live or found data, which it uses. Data whose generation began before an
// abandonment does not count, even if another cluster has backed it up since.
func Awaiting(volume swarm.VolumeID, slot int, s State) List {
	list := Of(volume, s).Where(func(c Copy) bool { return c.Kind != Found || c.Stamp.UID != "" }) // those could be anything
	inUse := list.OfKind(Live, Found)
	has := func(c Copy) bool { return slot == 0 || c.Slots == "" || c.Slots.Has(slot) }
	if slices.ContainsFunc(inUse, has) || !s.canAbandon() {
		return nil
	}
	abandoned := s.AbandonedAt(volume, slot)
	return list.Where(func(c Copy) bool {
		ofOtherReplica := !has(c) || c.Slots == "" && (len(inUse) > 0 || slot > 1)
		givenUp := !abandoned.IsZero() && !c.Stamp.Since.After(abandoned)
		return !ofOtherReplica && !givenUp && c.Defect != Empty && c.Defect != Lost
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
