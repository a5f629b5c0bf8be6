package news

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestAlertsAgreeWithTheRecords(t *testing.T) {
	now := time.Unix(1000, 0)
	earlier, to := swarm.Rendered{Revision: "main@sha1:a1", Content: "1"}, swarm.Rendered{Revision: "main@sha1:b2", Content: "1"}
	healthy := swarm.StackRecord{
		Name: "shop", Head: to, Accepted: to, Healthy: to, Rollout: swarm.Rollout{ID: 2, To: to, Phase: swarm.PhaseHealthy, Over: now},
	}
	waiting := healthy
	waiting.Head, waiting.Rollout.Phase = swarm.Rendered{Revision: "main@sha1:c3", Content: "bad"}, swarm.PhaseWaiting
	waiting.Problem = &swarm.Problem{Kind: swarm.ProblemQuarantine}
	waiting.Quarantine = []swarm.Quarantined{{Revision: waiting.Head.Revision, Content: "bad"}}
	rollout := func(to swarm.Rendered, outcome changelog.Outcome) changelog.Part {
		return changelog.Part{To: to, FirstRollout: 2, Rollout: 2, State: changelog.State{Outcome: outcome}}
	}
	unchanged := changelog.Part{To: to, FirstRollout: 3, State: changelog.State{Outcome: changelog.Succeeded}}
	for name, test := range map[string]struct {
		stack swarm.StackRecord
		parts []changelog.Part
		want  string
	}{
		"move in progress":         {healthy, []changelog.Part{rollout(to, changelog.Running)}, ""},
		"move complete":            {healthy, []changelog.Part{rollout(to, changelog.Succeeded)}, "healthy c-1"},
		"move failed":              {healthy, []changelog.Part{rollout(to, changelog.Failed)}, "failed c-1"},
		"move resumed":             {healthy, []changelog.Part{rollout(to, changelog.Failed), unchanged}, "failed c-1, healthy c-2"},
		"revert without a rollout": {healthy, []changelog.Part{rollout(earlier, changelog.Succeeded), unchanged}, "healthy c-2"},
		"waiting after a rollback": {waiting, []changelog.Part{rollout(to, changelog.Pending)}, ""},
	} {
		var changes []*changelog.Change
		for i, part := range test.parts {
			part.Stack, part.Key, part.Ended = "shop", "shop", now
			changes = append(changes, &changelog.Change{ID: changelog.ID(i + 1), Parts: []*changelog.Part{&part}})
		}
		_, found, _ := Find(Situation{Now: now, Stacks: []swarm.StackRecord{test.stack}, Changes: slices.Values(changes)}, nil)
		var alerts []string
		for _, n := range found {
			alerts = append(alerts, string(n.Event)+" "+n.Change.ID)
		}
		if got := strings.Join(alerts, ", "); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
