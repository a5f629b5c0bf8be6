package runs

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestARevisionIsMigratedOnceItsStepsAndJobsHaveSucceeded(t *testing.T) {
	stack := func(spec swarm.Digest) *swarm.Stack {
		return &swarm.Stack{Services: []swarm.Service{
			{Name: "migrate", Spec: spec},
			{Name: "web", Spec: spec, DependsOn: []swarm.Dependency{{Service: "migrate", Condition: swarm.ServiceCompleted}}},
			{Name: "web.pre_start[0]", PreStart: &swarm.PreStart{Service: "web"}},
		}}
	}
	jobs := map[string]swarm.Phase{"migrate": swarm.PhaseHealthy}
	steps := func(spec swarm.Digest) []swarm.CompletedStep {
		return []swarm.CompletedStep{{Step: "web.pre_start[0]", For: spec}}
	}
	for name, test := range map[string]struct {
		healthy *swarm.Stack
		rollout swarm.Rollout
		want    bool
	}{
		"nothing changes":          {stack("new"), swarm.Rollout{}, true},
		"first deployment":         {nil, swarm.Rollout{}, false},
		"both have succeeded":      {stack("old"), swarm.Rollout{Jobs: jobs, Completed: steps("new")}, true},
		"the step has not":         {stack("old"), swarm.Rollout{Jobs: jobs, Completed: steps("old")}, false},
		"the job has not":          {stack("old"), swarm.Rollout{Completed: steps("new")}, false},
		"an earlier rollout's job": {stack("old"), swarm.Rollout{To: swarm.Rendered{Content: "earlier"}, Jobs: jobs, Completed: steps("new")}, false},
	} {
		if got := Migrated(swarm.StackRecord{Rollout: test.rollout}, test.healthy, stack("new")); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
