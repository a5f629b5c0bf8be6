package store

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestAuditAndRoutineEventsDoNotEvictEachOther(t *testing.T) {
	l := withShop(t)
	audit := func(i int) { l.do(Command{Audit: &swarm.Event{Kind: "audit", Text: fmt.Sprint("audit ", i)}}) }
	routine := func(i int) {
		l.do(l.decide(swarm.Decision{Events: []swarm.Event{{Kind: "rollout", Text: fmt.Sprint("routine ", i)}}}))
	}
	expect := func(limit, count int, first, last string) {
		t.Helper()
		got := l.view().Events(0, limit)
		sorted := slices.IsSortedFunc(got, func(a, b swarm.Event) int { return cmp.Compare(a.Index, b.Index) })
		if len(got) != count || got[0].Text != first || got[len(got)-1].Text != last || !sorted {
			t.Fatalf("got %d events from %q to %q, sorted: %t", len(got), got[0].Text, got[len(got)-1].Text, sorted)
		}
	}
	audit(0)
	for i := range eventLimit + 1 {
		routine(i)
	}
	expect(0, eventLimit+1, "audit 0", "routine 1000")

	var snapshot bytes.Buffer
	err := writeState(&snapshot, l.db.Txn(false))
	if err == nil {
		l.db, err = readState(&snapshot)
	}
	if err != nil {
		t.Fatal(err)
	}
	expect(0, eventLimit+1, "audit 0", "routine 1000")

	for i := range eventLimit {
		audit(i + 1)
	}
	expect(0, 2*eventLimit, "routine 1", "audit 1000")
	routine(1001)
	expect(2, 2, "audit 1000", "routine 1001")
}
