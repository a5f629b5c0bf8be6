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

func TestRemovedNodeIsListedWithoutItsIDAndOldCopies(t *testing.T) {
	e := newEstate()
	e.Volumes = []swarm.KeptVolume{
		{ID: "shop/data", Node: "gone", Move: &swarm.VolumeMove{To: "n1", Ended: e.Now}},
		{ID: "shop/lost", Node: "gone"},
	}
	volumes := e.VolumesOf()
	if len(volumes) != 1 || volumes[0].ID != "shop/lost" || volumes[0].Node != "gone" {
		t.Fatalf("volumes = %+v, want only the lost one", volumes)
	}
	for list, got := range map[string]string{
		"volumes": volumes[0].Hostname,
		"tasks":   e.taskOf(swarm.Task{Node: "gone"}).Hostname,
		"builds":  e.BuildOf("shop", swarm.Build{Node: "gone"}).Node,
		"backups": BackupOf(e.Snapshot, swarm.Backup{Node: "gone", Ended: e.Now}).Where,
	} {
		if got != "(removed)" {
			t.Errorf("%s name the node %q", list, got)
		}
	}
}
