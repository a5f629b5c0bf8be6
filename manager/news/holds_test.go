package news

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyAWaitForAnotherStackAlerts(t *testing.T) {
	for hold, want := range map[swarm.Hold]swarm.NotificationEvent{
		{Opens: time.Unix(1, 0)}:     swarm.NewsHealthy,
		{After: "db", Blocked: true}: swarm.NewsWaiting,
	} {
		healthy := swarm.Rendered{Revision: "main@sha1:1", Content: "1"}
		r := swarm.StackRecord{
			Accepted: healthy, Healthy: healthy, Rollout: swarm.Rollout{To: healthy, Phase: swarm.PhaseHealthy},
			Problem: &swarm.Problem{Kind: swarm.ProblemHeld, Hold: hold},
		}
		if _, got, _ := Find(Situation{Stacks: []swarm.StackRecord{r}}, nil); len(got) != 1 || got[0].Event != want {
			t.Errorf("%+v: got %+v, want %q", hold, got, want)
		}
	}
}
