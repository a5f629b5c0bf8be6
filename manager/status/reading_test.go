package status

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestAStackIsNotSyncedWhileItsNewFilesAreRead(t *testing.T) {
	now, running := time.Now(), swarm.Rendered{Content: "sha256:1"}
	s := Snapshot{Now: now, Restricted: true, Controllers: []FailingController{
		{Name: "commits", Item: "src-1/shop", Stuck: true, Error: "reading main@3f2c91a", Since: now.Add(-5 * time.Second)},
	}}
	if got := s.problems(nil); len(got) > 0 {
		t.Errorf("a caller who cannot see the source gets %+v", got)
	}
	s.Sources, s.Restricted = []swarm.Source{{ID: "src-1"}, {ID: "src-2"}}, false
	if got := s.problems(nil); len(got) != 1 || got[0].Subject+" "+got[0].Text != "src-1 reading main@3f2c91a for 5s" {
		t.Errorf("got %+v", got)
	}
	for name, want := range map[swarm.StackName]Sync{"shop": Stale, "blog": Synced} {
		record := swarm.StackRecord{Name: name, Source: "src-1", Accepted: running, Healthy: running, Rollout: swarm.Rollout{To: running, Phase: swarm.PhaseHealthy}}
		if got := s.StackOf(record); got.Sync != want {
			t.Errorf("%s is %s, want %s", name, got.Sync, want)
		}
	}
}
