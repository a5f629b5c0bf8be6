package reconciler

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Earlier releases kept slots by state and node, and a replica with a host directory leaves its last task.
func TestGapBetweenSlotsSurvivesAnUpgrade(t *testing.T) {
	c := newCluster("n1", "n2", "n3")
	c.accept("v1", parseStack(t, "db image=db:1 replicas=3 folder=/srv/db hostname=db-{{.Task.Slot}}"))
	c.run(time.Hour, c.over)
	for _, task := range c.tasks {
		if task.Slot == 2 {
			task.Desired, task.Status.State = swarm.DesiredStop, swarm.TaskStopped
		}
	}
	c.record.Scale = map[string]int{"db": 2}
	if d := Advance(c.view(), c.now); !d.Empty() {
		t.Errorf("slots 1 and 3 are not left alone: %s", printed(d))
	}
}
