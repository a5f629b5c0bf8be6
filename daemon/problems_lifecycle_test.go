package daemon

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestVolumeOfARemovedNodeIsOneProblem(t *testing.T) {
	got, _ := newAlertingLeader().watch(func(c *problemCluster) {
		c.backUp(time.Minute).Problem = "the node is gone"
		c.Nodes, c.Tasks["shop"] = c.Nodes[1:], c.Tasks["shop"][1:]
		c.addTask("db", 1, "", swarm.TaskNew, time.Minute)
	})
	if len(got.Problems) < 3 || got.Problems[0].Code != "volume-unavailable" {
		t.Fatalf("got %+v, want volume-unavailable with an outage and a failed backup", got.Problems)
	}
	for _, p := range got.Problems[1:] {
		if p.Cause != got.Problems[0].ID {
			t.Errorf("%s has the cause %q", p.ID, p.Cause)
		}
	}
}

func TestAlertCallsARenamedVolumeByItsNewName(t *testing.T) {
	_, alerts := newAlertingLeader().watch(func(c *problemCluster) {
		problemScenarios["backup-failed"].raise(c)
		c.VolumeNames = []swarm.VolumeName{{ID: "shop/data", Name: "shop/orders"}}
	})
	if text := messageFor(swarm.Receiver{}, alerts); !strings.HasPrefix(text, "volume shop/orders: not backed up") {
		t.Errorf("got %q", text)
	}
}
