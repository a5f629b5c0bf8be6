package copies

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// List is the copies of one volume, the newest data first. Its methods keep that order.
type List []Copy

// Where returns the copies that match.
func (l List) Where(matches func(Copy) bool) List {
	return slices.DeleteFunc(slices.Clone(l), func(c Copy) bool { return !matches(c) })
}

// OfKind returns the copies of the given kinds.
func (l List) OfKind(kinds ...Kind) List {
	return l.Where(func(c Copy) bool { return slices.Contains(kinds, c.Kind) })
}

// WithoutSeeds returns the copies that could become the volume's data. A seed cannot, because it may be masked.
func (l List) WithoutSeeds() List { return l.Where(func(c Copy) bool { return c.Kind != Seed }) }

// OfSlots returns the copies that hold data of any of the slots, or all copies if there are no slots.
func (l List) OfSlots(slots swarm.SlotSet) List {
	return l.Where(func(c Copy) bool { return slots == "" || c.Slots == "" || c.Slots.Overlaps(slots) })
}

// Usable returns the copies that can be read now and have no defect.
func (l List) Usable() List { return l.Where(Copy.Usable) }

// Newest returns the first copy, or false if there is none.
func (l List) Newest() (Copy, bool) {
	if len(l) == 0 {
		return Copy{}, false
	}
	return l[0], true
}
