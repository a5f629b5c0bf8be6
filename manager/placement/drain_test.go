package placement

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestDrainListsTheStoppedReplicasThatWillWaitForTheirHostDirectories(t *testing.T) {
	c := newDirectoryCluster(t, binding("app", 1, "/srv/pg"), binding("web", 1, "/var/log/web"))
	logs := written("n1", "/var/log/web")
	logs.Service = "shop/web"
	c.claim(written("n1", "/srv/pg"), logs)
	read := func(swarm.StackName) (reconciler.View, error) { return c.stack, nil }
	got := LeftBehind(c.store.View(), "n1", []string{"shop/app.10: its volume is on this node"}, read)
	if want := []string{"shop/app.1: /srv/pg"}; !slices.Equal(got, want) {
		t.Errorf("LeftBehind() = %q, want %q", got, want)
	}
	if got := LeftBehind(c.store.View(), "n1", []string{"shop/app.1: its data is on this node"}, read); len(got) > 0 {
		t.Errorf("LeftBehind() = %q for a replica that stops, want none", got)
	}
}
