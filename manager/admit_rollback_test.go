package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestRollingBackTheReceiverOfADatabaseAsksFirst(t *testing.T) {
	s := siteBeforeMove(t, withDatabase("{}"))
	first := s.record("shop").Healthy.Revision
	s.pushAndApprove(map[string]string{
		"shop/compose.yaml": withDatabase(""), "data/compose.yaml": withDatabase(wasShopVolume),
	})
	s.databaseRunsIn("data", "data")
	s.moveIsOver()
	s.pushAndApprove(map[string]string{"shop/compose.yaml": web("1", serviceWith("later", ""))})
	s.rolloutEnds(3, swarm.PhaseHealthy)

	_, err := s.manager.Rollback(t.Context(), "data", "", "ana")
	plan := s.planIn(err, "service db has moved here from stack shop, and goes offline "+
		"until you also roll that stack back to "+first.Short())
	s.databaseRunsIn("data", "data")

	s.approve(plan)
	_, err = s.manager.Rollback(t.Context(), "shop", first, "ana")
	must(t, err)
	s.databaseRunsIn("shop", "data")
}

func TestRollingBackTheReceiverOfARemovedStackAsksFirst(t *testing.T) {
	s := siteBeforeMove(t, withDatabase("{}"))
	s.pushAndApprove(map[string]string{"shop/compose.yaml": "", "data/compose.yaml": withDatabase(wasShopVolume)})
	s.databaseRunsIn("data", "data")
	s.until("shop is gone", func(view *store.View) bool {
		_, exists := view.Stack("shop")
		return !exists
	})

	_, err := s.manager.Rollback(t.Context(), "data", "", "ana")
	s.planIn(err, "which removed stack shop, and goes offline unless you revert that commit instead")
	s.databaseRunsIn("data", "data")
}

func TestRollingBackANewSiteNeedsNoApproval(t *testing.T) {
	s := handoverSite(t)
	s.pushMove(map[string]string{
		"shop/compose.yaml":  frontends(frontend("web", "0s", 1)),
		"other/compose.yaml": frontends(frontend("web", "0s", 3)),
	})
	s.until("both stacks have deployed the commit", func(*store.View) bool {
		shop, other := s.record("shop"), s.record("other")
		return shop.Healthy == shop.Head && other.Healthy == other.Head
	})
	s.rollBack("other")
}

func TestRestartsDoNotDisplaceThePreviousRelease(t *testing.T) {
	s := siteBeforeMove(t, web("1", ""))
	first := s.record("shop").Healthy.Revision
	s.image("2")
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("2", "")})
	s.rolloutEnds(2, swarm.PhaseHealthy)
	for i := range uint64(swarm.HistoryLimit) {
		must(t, s.manager.operate(t.Context(), "ana", store.Operate{Stack: "shop", Restart: []string{"web"}}))
		s.rolloutEnds(3+i, swarm.PhaseHealthy)
	}
	if to, err := s.manager.Rollback(t.Context(), "shop", "", "ana"); err != nil || to != first {
		t.Errorf("rolled back to %q instead of %q: %v", to, first, err)
	}
}

func TestARollbackAfterAFailureKeepsItsReason(t *testing.T) {
	s := siteBeforeMove(t, web("1", serviceWith("app", "")))
	s.withAgentPaused(func() {
		s.pushAndSync(map[string]string{"shop/compose.yaml": web("1", serviceWith("app", "command: [a], "))})
		s.crashes("shop/app")
	})
	s.rolloutEnds(2, swarm.PhaseRolledBack)
	why := s.record("shop").Rollout.Why
	s.rollBack("shop")
	s.until("the stack has accepted the rollback", func(*store.View) bool {
		r := s.record("shop")
		return r.Rollout.To.Content == r.Healthy.Content && r.Rollout.Phase.Ended()
	})
	if page := s.statusProblems(); !strings.Contains(page, "after it failed: "+why) || strings.Contains(page, "gitswarm retry") {
		t.Errorf("status does not give the reason %q, or advises a retry: %s", why, page)
	}
}
