package reconciler

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestBadUpRightAfterTheFirstIsRolledBack(t *testing.T) {
	c := newCluster("n1")
	c.acts = append(c.acts, parseAct(t, "web:2: dies after 2s exit 1"))
	c.record.Applied = &swarm.Applied{Dir: "/srv/shop"}
	c.accept("v1", parseStack(t, "web image=web:1"))
	c.run(swarm.CrashWindow, nil)
	c.accept("v2", parseStack(t, "web image=web:2"))
	c.run(time.Minute, nil)
	if r := c.record.Rollout; r.Phase != swarm.PhaseRolledBack {
		t.Errorf("the second rollout is %s:\n%s", r.Phase, &c.out)
	}
}
