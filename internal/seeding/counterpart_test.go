package seeding

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestTheCounterpartOfAStackWhoseRenameWaitsHasItsFormerName(t *testing.T) {
	stacks := []swarm.StackRecord{
		{Name: "store", Source: "git", Path: "store"},
		{Name: "shop", Source: "git", Path: "shop", Accepted: swarm.Rendered{Content: "1"}},
	}
	if got, _ := Counterpart(stacks, "git", "store", "shop", "store"); got.Name != "shop" {
		t.Errorf("got %q, want the stack that has the data", got.Name)
	}
}
