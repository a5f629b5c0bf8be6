package status

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestVolumeListsItsReplicaAfterASwitchToGitIsRolledBack(t *testing.T) {
	e := newEstate()
	e.db().Task.Mounts = []swarm.Mount{{Kind: swarm.MountBind, Source: "/shop/data", Target: "/data", WorkTree: true}}
	e.Stacks[0].Head = e.render(nil)
	if got := e.VolumeOf(e.Volumes[0]).Pins; !slices.Equal(got, []string{"db.1"}) {
		t.Errorf("replicas = %q, want db.1", got)
	}
}
