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
		r := swarm.StackRecord{Problem: &swarm.Problem{Kind: swarm.ProblemHeld, Hold: hold}, Rollout: swarm.Rollout{Phase: swarm.PhaseHealthy}}
		if got := observeCommit(r).notification.Event; got != want {
			t.Errorf("%+v: event %q, want %q", hold, got, want)
		}
	}
}
