package certificates

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestHostIsAwaitedUntilItsFirstOrderEnds(t *testing.T) {
	const host = "shop.example.org"
	for name, test := range map[string]struct {
		setUp  func(*simulation)
		signed bool
	}{
		"issued":     {func(*simulation) {}, true},
		"rejected":   {func(w *simulation) { w.fails = func(string) bool { return true } }, false},
		"CA is down": {func(w *simulation) { w.caDown = true }, false},
		"no CA":      {func(w *simulation) { w.authority = newAuthority(swarm.CertificateSettings{}) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSimulation(host)
			test.setUp(w)
			awaited := func() bool {
				stored := w.snapshot
				stored.inFlight = nil
				return slices.Contains(stored.awaited([]string{host}), host)
			}
			for awaited() {
				if w.step(); w.now.Sub(noon) > time.Minute {
					t.Fatal("still awaited after the first order")
				}
			}
			if best, found := swarm.IndexCertificates(w.certs).For(host, w.now); !found || best.Signed(w.now) != test.signed {
				t.Fatalf("the wait ended with certificate %+v", best)
			}
			for end := w.now.AddDate(0, 0, 100); w.now.Before(end); w.step() {
				if awaited() {
					t.Fatalf("a retry or renewal is awaited after %s", w.now.Sub(noon))
				}
			}
		})
	}
}
