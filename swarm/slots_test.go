package swarm

import (
	"slices"
	"testing"
)

func TestSlotSetHasOneSpelling(t *testing.T) {
	set := NewSlotSet(5, 2, 0, 1, 3, 2)
	if set != "1-3,5" || !slices.Equal(set.List(), []int{1, 2, 3, 5}) || !set.Has(2) || set.Has(4) {
		t.Errorf("got %q with the slots %v", set, set.List())
	}
	if got := set.With(4); got != "1-5" {
		t.Errorf("with 4: got %q", got)
	}
	if got := set.Without("2,5"); got != "1,3" {
		t.Errorf("without 2 and 5: got %q", got)
	}
}

func TestDamagedSlotSetIsBounded(t *testing.T) {
	for _, set := range []SlotSet{"", "x", "1-99999999999", "3-1", "-1"} {
		if got := set.List(); len(got) > 0 {
			t.Errorf("%q has %d slots", set, len(got))
		}
	}
}
