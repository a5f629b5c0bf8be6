package reconciler

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestAStackCanBeStoppedAtAnyMoment stops a stack among random commits and faults.
func TestAStackCanBeStoppedAtAnyMoment(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster("n1", "n2", "n3")
		c.acts = drawActs(t, 4, false)
		c.accept("v1", drawStack(t, 1))
		stopAt := rapid.IntRange(0, 4).Draw(t, "stop")
		for i := range 5 {
			c.run(time.Duration(rapid.IntRange(0, 20).Draw(t, "pause"))*time.Second, nil)
			if i == stopAt {
				c.say("> stop")
				c.record.Stop.At = c.now
			}
			disturb(t, c, i)
		}
		c.run(time.Hour, nil)
		for id, task := range c.tasks {
			if task.Status.State.Live() && task.Desired < swarm.DesiredStop || task.Created.Sub(c.record.Stop.At) > time.Millisecond {
				c.broke("%s runs in a stopped stack", c.names[id])
			}
		}

		c.say("> start")
		c.record.Stop.Started, c.record.Rollout.Opened, c.record.Suspended, c.obstacles = c.now, c.now, "", nil
		for _, node := range c.nodes {
			node.State, node.Availability = swarm.NodeReady, swarm.NodeActive
		}
		clear(c.tight)
		c.record.Version++
		c.run(2*time.Hour, func() bool { return ended(c) })
		waits := c.record.Rollout.Phase == swarm.PhaseWaiting && strings.Contains(c.record.Rollout.Why, "is waiting for")
		if !ended(c) && !waits && !c.lacksRoom() && !quarantinedNow(c) {
			c.broke("the rollout has not ended: %+v", c.record.Rollout)
		}
		c.run(15*time.Minute, nil)
		if watchRest(c); c.problem != "" {
			t.Fatalf("%s\n%s\n%s", c.problem, describe(c), c.out.String())
		}
	})
}
