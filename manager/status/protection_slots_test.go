package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// newReplicatedEstate has replica 1 with its copy on w1, and replica 2 with its copy on w2.
func newReplicatedEstate() *estate {
	e := newEstate()
	e.db().Replicas = 2
	e.Volumes[0].Slots = "1"
	e.Volumes = append(e.Volumes, swarm.KeptVolume{ID: "shop/data", Node: "w2", Slots: "2", Created: noon.Add(-24 * time.Hour)})
	second := e.Tasks["shop"][0]
	second.ID, second.Slot, second.Node = "shop/db.2.a", 2, "w2"
	e.Tasks["shop"] = append(e.Tasks["shop"], second)
	return e
}

func TestEachReplicasCopyShowsItsOwnBackup(t *testing.T) {
	e := newReplicatedEstate()
	e.backup(2 * time.Hour).Slots = "1"
	if first, second := e.VolumeOf(e.Volumes[0]).Protection, e.VolumeOf(e.Volumes[1]).Protection; first.Newest == nil || second.Newest != nil {
		t.Errorf("newest copies = %+v and %+v, want one of replica 1 only", first.Newest, second.Newest)
	}
	b := e.backup(time.Hour)
	b.Slots, b.From, b.Node = "2", "w2", "w3"
	for i, want := range []string{"w2", "w3"} {
		if got := e.VolumeOf(e.Volumes[i]).Protection.Newest; got == nil || got.Where != want {
			t.Errorf("newest copy of replica %d = %+v, want one on %s", i+1, got, want)
		}
	}
}

func TestBackupOfSeveralReplicasIsAtRiskForTheOneOnItsNode(t *testing.T) {
	e := newReplicatedEstate()
	e.backup(time.Hour).Slots = swarm.NewSlotSet(1, 2)
	checks := e.DataChecks()
	at := slices.IndexFunc(checks, func(c DataCheck) bool { return c.Event == swarm.NewsBackupAtRisk })
	if at < 0 || !strings.HasPrefix(checks[at].Text, "replica 2: ") {
		t.Errorf("checks = %+v, want replica 2 at risk", checks)
	}
}
