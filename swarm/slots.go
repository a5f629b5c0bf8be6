package swarm

import (
	"slices"
	"strconv"
	"strings"
)

// SlotSet is a set of replica numbers, written as ascending ranges: "1-3,5". It is a string so that
// the types that hold one stay comparable. The zero value is the empty set.
type SlotSet string

// NewSlotSet returns the set of the given slots. It ignores slot 0, which global services use.
func NewSlotSet(slots ...int) SlotSet {
	slots = slices.Compact(slices.Sorted(slices.Values(slots)))
	slots = slices.DeleteFunc(slots, func(slot int) bool { return slot < 1 })
	var ranges []string
	for i := 0; i < len(slots); i++ {
		first := i
		for i+1 < len(slots) && slots[i+1] == slots[i]+1 {
			i++
		}
		text := strconv.Itoa(slots[first])
		if i > first {
			text += "-" + strconv.Itoa(slots[i])
		}
		ranges = append(ranges, text)
	}
	return SlotSet(strings.Join(ranges, ","))
}

// maxSlot bounds the ranges of a set, which may come from a damaged backup record.
const maxSlot = 100_000

// ranges yields the first and the last slot of each range.
func (s SlotSet) ranges(yield func(first, last int) bool) {
	floor := 1
	for part := range strings.SplitSeq(string(s), ",") {
		from, to, isRange := strings.Cut(part, "-")
		first, _ := strconv.Atoi(from)
		last := first
		if isRange {
			last, _ = strconv.Atoi(to)
		}
		if first < floor || last < first || last > maxSlot || !yield(first, last) {
			return
		}
		floor = last + 1
	}
}

// Has reports whether the set contains the slot.
func (s SlotSet) Has(slot int) bool {
	for first, last := range s.ranges {
		if first <= slot && slot <= last {
			return true
		}
	}
	return false
}

// List returns the slots in ascending order.
func (s SlotSet) List() (slots []int) {
	for first, last := range s.ranges {
		for slot := first; slot <= last; slot++ {
			slots = append(slots, slot)
		}
	}
	return slots
}

// With returns the set with the given slots added.
func (s SlotSet) With(slots ...int) SlotSet { return NewSlotSet(append(s.List(), slots...)...) }

// Overlaps reports whether the sets have a slot in common.
func (s SlotSet) Overlaps(other SlotSet) bool { return slices.ContainsFunc(s.List(), other.Has) }

// First returns the lowest slot, or 0 if the set is empty.
func (s SlotSet) First() int {
	for first := range s.ranges {
		return first
	}
	return 0
}

// Without returns the set with the slots of other removed.
func (s SlotSet) Without(other SlotSet) SlotSet {
	return NewSlotSet(slices.DeleteFunc(s.List(), other.Has)...)
}
