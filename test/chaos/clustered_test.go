package main

import (
	"slices"
	"testing"
	"time"
)

func TestOverlappingOutagesOfMembersAreFound(t *testing.T) {
	served := func(member string, from, until int) incarnation {
		i := incarnation{member: member, joined: true, notBefore: second(from)}
		if until > 0 {
			i.notAfter = second(until)
		}
		return i
	}
	for name, c := range map[string]struct {
		second incarnation // replaces b, which stops at 10; c stops at 20
		since  time.Time
		want   []string
	}{
		"one at a time":        {served("b", 19, 0), second(5), []string{"a", "c"}},
		"the next stops early": {served("b", 21, 0), second(5), []string{"a"}},
		"it never joins":       {incarnation{member: "b", notBefore: second(11)}, second(5), []string{"a"}},
		"an earlier outage":    {served("b", 21, 0), second(40), []string{"a", "b", "c"}},
	} {
		history := []incarnation{served("a", 1, 0), served("b", 1, 10), c.second, served("c", 1, 20), served("c", 30, 0)}
		if got, _ := fewestAvailable(history, c.since); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
