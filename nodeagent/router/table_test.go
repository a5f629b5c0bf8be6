package router

import (
	"fmt"
	"net/netip"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

func drawTable(t *rapid.T, name string) *Table {
	few := func(label string) []int {
		return rapid.SliceOfNDistinct(rapid.IntRange(0, 5), 0, 4, rapid.ID).Draw(t, name+" "+label)
	}
	table := &Table{}
	for _, i := range few("routes") {
		table.Routes = append(table.Routes, Entry{
			Stack: swarm.StackName(fmt.Sprint("stack", i%2)), Service: "web",
			Route: swarm.Route{Name: fmt.Sprint(i), Priority: rapid.IntRange(0, 1).Draw(t, "priority")},
		})
	}
	for _, i := range few("targets") {
		table.Targets = append(table.Targets, Target{Service: "web", Port: uint16(i + 1), Replicas: tasks(fmt.Sprint("10.0.0.", rapid.IntRange(0, 1).Draw(t, "replica"), ":80"))})
	}
	for _, i := range few("certificates") {
		names := [][]string{nil, {""}, {"a"}, {"b"}, {"c"}, {"d"}}[i]
		table.Certificates = append(table.Certificates, Certificate{Names: names, Chain: []byte{byte(rapid.IntRange(0, 1).Draw(t, "chain"))}})
	}
	if rapid.Bool().Draw(t, "set") {
		table.Settings = &Settings{Access: rapid.Bool().Draw(t, "access"), Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
	}
	return table
}

func TestDeltaReproducesNextTable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		roundTrip := func(table *Table, last *Table) *Table {
			data, err := codec.Encode(table)
			if err != nil {
				t.Fatal(err)
			}
			got, err := decodeTable(data, last)
			if err != nil {
				t.Fatal(err)
			}
			return got
		}
		old, next := drawTable(t, "old").sorted(), drawTable(t, "next").sorted()
		have, want := roundTrip(old, new(Table).sorted()), roundTrip(next, nil)
		delta := next.diff(old)
		if delta == nil {
			if !reflect.DeepEqual(have, want) {
				t.Fatal("diff is nil for tables that differ")
			}
			return
		}
		if got := roundTrip(delta, have); fmt.Sprintf("%q", printable(got)) != fmt.Sprintf("%q", printable(want)) {
			t.Fatalf("applying the delta gave\n%+v, want\n%+v", printable(got), printable(want))
		}
	})
}

// printable returns the contents of t with Settings dereferenced, for printing and comparison.
func printable(t *Table) []any { return []any{t.Routes, t.Targets, t.Certificates, *t.Settings} }

func TestNewerTableLevelIsRejected(t *testing.T) {
	data, _ := codec.Encode(Table{Level: tableLevel + 1})
	if _, err := decodeTable(data, nil); err == nil {
		t.Error("table with a newer level was accepted")
	}
}

// TestUpdateReusesUnchangedRoutes checks that unchanged routes and replicas are kept, along with
// their connections, rate limits and password caches.
func TestUpdateReusesUnchangedRoutes(t *testing.T) {
	h := newHarness(t)
	h.addRoute("a.org", nil, "10.0.0.1:80", "10.0.0.2:80")
	h.addRoute("b.org", nil, "10.0.0.3:80")
	before := h.current.Load().routes
	kept := before[0].pool.current.Load().all[0]
	h.table.Targets[0].Replicas = tasks("10.0.0.1:80", "10.0.0.4:80")
	h.table.Routes[1].Route.Priority = 5
	h.apply()
	after := h.current.Load().routes
	if after[0] != before[0] || after[1] == before[1] || after[1].pool != before[1].pool {
		t.Error("want only the modified route rebuilt, with its pool reused")
	}
	if all := after[0].pool.current.Load().all; all[0] != kept || len(all) != 2 {
		t.Errorf("got replicas %v, want 2 with the first one reused", all)
	}
}
