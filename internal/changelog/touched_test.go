package changelog

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestAPartKeepsWhenItsFirstRolloutTouchedATask(t *testing.T) {
	old, next := swarm.Rendered{Content: "old"}, swarm.Rendered{Content: "next"}
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	part := Part{Stack: "shop", To: next, FirstRollout: 5}
	for _, step := range []struct {
		name    string
		rollout swarm.Rollout
		want    time.Time
	}{
		{"an earlier attempt", swarm.Rollout{ID: 4, To: next, Touched: at(1)}, time.Time{}},
		{"a restart of other content", swarm.Rollout{ID: 5, To: old, Touched: at(2)}, time.Time{}},
		{"waiting", swarm.Rollout{ID: 6, To: next, Began: at(3)}, time.Time{}},
		{"touched", swarm.Rollout{ID: 6, To: next, Began: at(3), Touched: at(4)}, at(4)},
		{"a retry that waits", swarm.Rollout{ID: 7, To: next, Began: at(5)}, at(4)},
		{"a retry", swarm.Rollout{ID: 7, To: next, Began: at(5), Touched: at(6)}, at(4)},
	} {
		part = Follow(Commit, part, Stack{StackRecord: swarm.StackRecord{Name: "shop", Accepted: next, Rollout: step.rollout}})
		if !part.Touched.Equal(step.want) {
			t.Errorf("%s: touched at %v, want %v", step.name, part.Touched, step.want)
		}
	}
}

func TestAPartThatTookOverReplicasIsTouchedWhenItsWaitEnds(t *testing.T) {
	next, began := swarm.Rendered{Content: "next"}, time.Unix(1, 0)
	stack := Stack{StackRecord: swarm.StackRecord{Name: "shop", Accepted: next}, Now: began}
	stack.Rollout = swarm.Rollout{ID: 2, To: next, Phase: swarm.PhaseWaiting, Began: began, Touched: began}
	part := Follow(Commit, Part{Stack: "shop", To: next, FirstRollout: 2}, stack)
	stack.Rollout.Phase, stack.Now = swarm.PhaseProgressing, began.Add(time.Minute)
	if part = Follow(Commit, part, stack); !part.Touched.Equal(stack.Now) {
		t.Errorf("touched at %v, want %v", part.Touched, stack.Now)
	}
}
