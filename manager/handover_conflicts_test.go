package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyOneOfTwoReceiversOfASiteBegins(t *testing.T) {
	s, receiver := handoverSite(t), frontends(frontend("web", "0s", 1))
	files := map[string]string{
		"shop/compose.yaml": frontends(frontend("web", "0s", 0), frontend("side", "0s", 0)),
		"xx/compose.yaml":   receiver, "yy/compose.yaml": receiver,
	}
	s.git(s.repo, "checkout", "-qb", "move")
	s.push(files)
	result, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: "move"})
	must(t, err)
	for _, plan := range result.Stacks {
		if (plan.Problem != nil) != (plan.Name == "yy") {
			t.Errorf("the plan of %s has problem %+v", plan.Name, plan.Problem)
		}
	}
	s.git(s.repo, "checkout", "-q", "-")
	s.pushMove(files)
	s.healthy("xx")
	s.healthy("shop")
	s.until("yy waits without containers", func(v *store.View) bool {
		return serverOfSite(v) == "xx/web" && s.record("yy").Rollout.Phase == swarm.PhaseWaiting && len(v.Tasks("yy")) == 0
	})
}

func TestAReceiverOfASitePointsToTheApprovalOfItsGiver(t *testing.T) {
	s := handoverSite(t)
	s.pushAndSync(map[string]string{"shop/compose.yaml": "", "next/compose.yaml": frontends(frontend("web", "0s", 1))})
	s.until("next names the approval", func(*store.View) bool {
		return strings.Contains(s.record("next").Rollout.Why, "stack shop needs approval")
	})
	s.approve(pendingPlan(s.record("shop")))
	s.untilServedBy("next/web")
}
