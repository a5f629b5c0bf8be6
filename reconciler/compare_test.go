package reconciler

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestCompareIgnoresOrderForcedByVolume(t *testing.T) {
	first, next := parseStack(t, "db image=db:1 volume=data"), parseStack(t, "db image=db:1 volume=data order=start-first")
	if got := Compare(first, next); len(got) != 0 {
		t.Errorf("Compare = %q, want no differences", got)
	}
	first, next = parseStack(t, "db image=db:1"), parseStack(t, "db image=db:1 order=start-first")
	if got := strings.Join(Compare(first, next), ""); !strings.HasPrefix(got, "db: ") {
		t.Errorf("without a volume: Compare = %q, want a difference in db", got)
	}
}

func TestCompareIgnoresInheritedRollbackOrder(t *testing.T) {
	released, now := parseStack(t, "web image=web:1 order=start-first"), parseStack(t, "web image=web:1 order=start-first")
	released.Services[0].Rollback.Order, now.Services[0].Rollback.Order = swarm.StopFirst, swarm.StartFirst
	if got := Compare(released, now); len(got) != 0 {
		t.Errorf("Compare = %q, want no differences", got)
	}
}

func TestCompareIgnoresTheNewDefaultOrder(t *testing.T) {
	if got := Compare(parseStack(t, "web publish=80"), parseStack(t, "web publish=80 default_order")); len(got) != 0 {
		t.Errorf("Compare = %q, want no differences", got)
	}
}
