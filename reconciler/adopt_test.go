package reconciler

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestARolloutAdoptsVariablesThatLeaveItsContentUnchanged(t *testing.T) {
	begun := swarm.Rendered{Revision: "main@sha1:1", Content: "sha256:1"}
	accepted := begun
	accepted.Variables = "sha256:2"
	rollout := swarm.Rollout{ID: 1, To: begun, Phase: swarm.PhaseProgressing}
	view := View{Record: swarm.StackRecord{Name: "shop", Accepted: accepted, Rollout: rollout}, Accepted: &swarm.Stack{}}

	if got := Advance(view, time.Unix(1, 0)).Healthy; got == nil || *got != accepted {
		t.Errorf("healthy revision = %+v, want %+v", got, accepted)
	}
}
