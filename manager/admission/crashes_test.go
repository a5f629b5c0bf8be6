package admission_test

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/gitswarm/gitswarm/manager/admission"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestCrashReportsAddALimitedNumberOfEvents(t *testing.T) {
	g := newGate(t)
	crashes := admission.Control{Store: g.store, Log: slog.New(slog.DiscardHandler)}.Crashes()
	count := func(node swarm.NodeID) (n int) {
		for _, event := range g.store.View().Events(0, 0) {
			if event.Kind == "crash" && event.Node == node {
				n++
			}
		}
		return n
	}
	for i, want := range []int{10, 10, 10, 10, 10, 0} { // the last node exceeds the cluster's limit
		peer := g.joined().Peer()
		for range 2 {
			must(t, crashes.RecordCrash(t.Context(), peer, "a report whose response was lost"))
		}
		if got := count(peer.Node); got != min(want, 1) {
			t.Errorf("node %d: a repeated report added %d events", i, got)
		}
		for n := range 11 {
			must(t, crashes.RecordCrash(t.Context(), peer, fmt.Sprint("crash ", n)))
		}
		if got := count(peer.Node); got != want {
			t.Errorf("node %d: a crash loop added %d events, want %d", i, got, want)
		}
	}
}
