package news

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestFailedAndBlockedBuildsAlertOnce(t *testing.T) {
	now := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		kind  swarm.ProblemKind
		build swarm.Build
		want  swarm.NotificationEvent
	}{
		"slow":            {swarm.ProblemBuilding, swarm.Build{State: swarm.BuildRunning, Queued: now.Add(-time.Hour)}, ""},
		"briefly blocked": {swarm.ProblemBuilding, swarm.Build{State: swarm.BuildQueued, Queued: now, Error: "no node"}, ""},
		"blocked":         {swarm.ProblemBuilding, swarm.Build{State: swarm.BuildQueued, Queued: now.Add(-time.Hour), Error: "no node"}, swarm.NewsWaiting},
		"failed":          {swarm.ProblemBuildFailed, swarm.Build{State: swarm.BuildFailed}, swarm.NewsFailed},
	} {
		c.build.ID = "a"
		stack := swarm.StackRecord{Name: "shop", Problem: &swarm.Problem{Kind: c.kind, Builds: []string{"a"}}}
		cluster := Situation{Now: now, Stacks: []swarm.StackRecord{stack}, Builds: []swarm.Build{c.build}}
		states, first, _ := Find(cluster, nil)
		_, second, _ := Find(cluster, states)
		var got swarm.NotificationEvent
		for _, notification := range append(first, second...) {
			got += notification.Event
		}
		if got != c.want {
			t.Errorf("%s: got alerts %q, want %q", name, got, c.want)
		}
	}
}
