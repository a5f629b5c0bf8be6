package changelog

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestResultOfACommitWithSeveralAttempts(t *testing.T) {
	attempt := func(kind Kind, outcome Outcome) Change {
		return Change{Kind: kind, Parts: []*Part{{Stack: "shop", State: State{Outcome: outcome}}}}
	}
	for name, test := range map[string]struct {
		first, second Change
		want          Outcome
	}{
		"a retry replaces a failure":          {attempt(Commit, RolledBack), attempt(Retry, Succeeded), Succeeded},
		"an overtaken retry leaves a failure": {attempt(Commit, RolledBack), attempt(Retry, Superseded), RolledBack},
		"a variable reopens a refusal":        {attempt(Commit, Failed), attempt(Variables, Running), Running},
		"a bad variable leaves a success":     {attempt(Commit, Succeeded), attempt(Variables, RolledBack), Succeeded},
		"a force-push replaces a success":     {attempt(Commit, Succeeded), attempt(Commit, RolledBack), RolledBack},
		"an untouched stack stays a failure":  {attempt(Commit, RolledBack), Change{Kind: Commit}, RolledBack},
	} {
		if result, _ := OfCommit([]Change{test.first, test.second}); result.State().Outcome != test.want {
			t.Errorf("%s: got %+v, want %s", name, result.State(), test.want)
		}
	}
}

func TestAnAcceptedPartFollowsItsOwnRollout(t *testing.T) {
	own, other := swarm.Rendered{Content: "own"}, swarm.Rendered{Content: "other"}
	for name, test := range map[string]struct {
		accepted swarm.Rendered
		rollout  swarm.Rollout
		want     Outcome
	}{
		"another content's success": {own, swarm.Rollout{ID: 1, To: other, Phase: swarm.PhaseHealthy}, Pending},
		"an earlier failure":        {own, swarm.Rollout{ID: 1, To: own, Phase: swarm.PhaseRolledBack}, Pending},
		"running already":           {own, swarm.Rollout{ID: 1, To: own, Phase: swarm.PhaseHealthy}, Succeeded},
		"rolling back":              {own, swarm.Rollout{ID: 2, To: own, Phase: swarm.PhaseRollingBack}, Running},
		"paused":                    {own, swarm.Rollout{ID: 2, To: own, Phase: swarm.PhasePaused}, Failed},
		"replaced on its way":       {other, swarm.Rollout{ID: 2, To: own, Phase: swarm.PhaseProgressing}, Superseded},
		"replaced after it failed":  {other, swarm.Rollout{ID: 2, To: own, Phase: swarm.PhaseRollingBack}, RolledBack},
	} {
		stack := Stack{StackRecord: swarm.StackRecord{Name: "shop", Accepted: test.accepted, Rollout: test.rollout}}
		if got := Follow(Retry, Part{To: own, FirstRollout: 2}, stack).State; got.Outcome != test.want {
			t.Errorf("%s: got %+v, want %s", name, got, test.want)
		}
	}
}
