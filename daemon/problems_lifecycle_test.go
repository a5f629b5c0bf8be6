package daemon

import (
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
