package manager

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestTheSecondReceiverOfASiteIsRefused(t *testing.T) {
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
	s.headExitsWith(status.CodeFailed)
	s.until("yy has failed without containers", func(v *store.View) bool {
		return serverOfSite(v) == "xx/web" && s.record("yy").Rollout.Phase == swarm.PhaseFailed && len(v.Tasks("yy")) == 0
	})
	s.untilStatusReports("yy/web cannot take over site1.test, because xx/web also requests it")
	s.pushMove(map[string]string{"xx/compose.yaml": frontends(frontend("web", "0s", 0))})
	s.untilServedBy("yy/web")
}

func (s *site) untilStatusReports(text string) {
	s.Helper()
	load := func(digest swarm.Digest) (*swarm.Stack, error) { return s.manager.content(s.Context(), digest) }
	s.until("status reports "+text, func(v *store.View) bool {
		return strings.Contains(fmt.Sprint(status.New(status.Read(v, v.Now(), load)).Problems), text)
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

func TestARemovedGiverNamesTheCanaryThatItWaitsFor(t *testing.T) {
	s := siteBeforeMove(t, withDatabase("{}"))
	const canary = "x-gitswarm: {canary: {weight: 10, duration: 1h}, http: {host: site1.test, port: 80}}, "
	s.pushAndSync(map[string]string{"data/compose.yaml": web("1", serviceWith("app", canary))})
	s.healthy("data")
	receiver := strings.Replace(withDatabase(wasShopVolume), "services:\n", "services:\n"+serviceWith("app", canary+"command: [a], "), 1)
	s.pushAndApprove(map[string]string{"shop/compose.yaml": "", "data/compose.yaml": receiver})
	s.untilStatusReports("being removed: kept for a rollback until the canary of stack data is promoted")
}

func TestAMoveWaitsUntilItsStoppedReceiverStarts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stopsFirst bool
		phase      swarm.Phase
	}{
		"stopped before the push":    {true, swarm.PhaseWaiting},
		"stopped during the rollout": {false, swarm.PhaseProgressing},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteBeforeMove(t, web("1", serviceWith("app", siteKeys)))
			s.requireSite()
			if c.stopsFirst {
				must(t, s.manager.SetStopped(t.Context(), "data", true, "ana"))
			}
			receiver := serviceWith("app", siteKeys)
			s.pushAndApprove(map[string]string{
				"shop/compose.yaml": web("1", serviceWith("app", "")+serviceWith("side", "volumes: [new:/new], ")+"volumes: {new: {}}\n"),
				"data/compose.yaml": web("1", strings.Replace(receiver, "0s", "1h", 1)),
			})
			if !c.stopsFirst {
				s.until("shop has begun", func(v *store.View) bool { return backendOf(v, "shop/side").ID != "" })
				must(t, s.manager.SetStopped(t.Context(), "data", true, "ana"))
			}
			s.headExitsWith(status.CodeHeld)
			s.untilStatusReports("because stack data is stopped")
			if got := s.record("shop").Rollout.Phase; got != c.phase {
				t.Errorf("shop's rollout is %s, want %s", got, c.phase)
			}
			s.pushAndApprove(map[string]string{"data/compose.yaml": web("1", receiver)})
			must(t, s.manager.SetStopped(t.Context(), "data", false, "ana"))
			s.untilServedBy("data/app")
		})
	}
}

func TestAFailingStackDoesNotRegainItsMovedAlias(t *testing.T) {
	s := handoverSite(t)
	withheld := func(v *store.View) bool { e, _ := v.Endpoint("shop/web"); return len(e.Withheld) > 0 }
	s.withAgentPaused(func() {
		s.pushMove(map[string]string{
			"shop/compose.yaml": frontends(frontend("web", "0s", 0) + "    hostname: broken\n" + frontend("side", "0s", 0)),
			"next/compose.yaml": frontends(frontend("web", "0s", 1)),
		})
		s.crashes("shop/web")
	})
	s.headExitsWith(status.CodeFailed)
	s.healthy("next")
	must(t, s.manager.Restart(t.Context(), "shop", nil, "ana"))
	s.until("the restart has ended", func(v *store.View) bool { return len(v.OpenChanges("shop")) == 0 })
	if !withheld(s.config.Store.View()) {
		t.Fatal("both stacks respond to the alias")
	}
	s.pushMove(map[string]string{"next/compose.yaml": frontends(frontend("web", "0s", 0))})
	s.until("shop has the alias again", func(v *store.View) bool { return !withheld(v) })
}

func TestADatabaseStartsInAStackWhoseDomainCannotMove(t *testing.T) {
	s := siteBeforeMove(t, withDatabase("{}"))
	site, plain := web("1", serviceWith("app", siteKeys)), web("1", "")
	s.pushAndApprove(map[string]string{"data/compose.yaml": site, "blog/compose.yaml": plain})
	s.healthy("data")
	s.healthy("blog")
	must(t, s.manager.SetStopped(t.Context(), "blog", true, "ana"))
	s.pushAndApprove(map[string]string{"data/compose.yaml": web("1", serviceWith("app", "")), "blog/compose.yaml": site})
	s.headExitsWith(status.CodeHeld)
	receiver := strings.Replace(withDatabase(wasShopVolume), "services:\n", "services:\n"+serviceWith("app", ""), 1)
	s.pushAndApprove(map[string]string{"shop/compose.yaml": withDatabase(""), "data/compose.yaml": receiver})
	s.databaseRunsIn("data", "data")
	s.siteIsAt("data/app")
}

func TestASiteStaysUntilTheRemovalOfItsFailedReceiverIsApproved(t *testing.T) {
	s, side := handoverSite(t), frontend("side", "0s", 0)
	s.withAgentPaused(func() {
		s.pushMove(map[string]string{
			"shop/compose.yaml": frontends(frontend("web", "0s", 0), side),
			"next/compose.yaml": frontends(frontend("web", "1h", 1)+"    hostname: broken\n    volumes: [data:/data]\n") +
				"volumes: {data: {}}\n",
		})
		stack, err := s.manager.content(t.Context(), s.record("next").Head.Content)
		must(t, err)
		s.crashing = stack.Services[0].Spec
	})
	s.untilMoveFailed()
	s.push(map[string]string{"next/compose.yaml": ""})
	s.synced()
	plan, view := pendingPlan(s.record("next")), s.config.Store.View()
	giver, _, err := s.manager.viewStack(t.Context(), view, "shop")
	must(t, err)
	waits, err := s.manager.placer.Handovers(view, giver)
	if got := serverOfSite(view); plan == "" || got != "shop/web" || !waits.Failed {
		t.Fatalf("plan %q is pending, %q has the site, and the giver waits for %+v (%v)", plan, got, waits.Handover, err)
	}

	s.approve(plan)
	s.until("the giver has dropped the site", func(v *store.View) bool { return serverOfSite(v) == "" })
}

func TestAStartedReceiverWaitsForTheRemovalOfItsGiver(t *testing.T) {
	app := serviceWith("app", siteKeys)
	s := siteBeforeMove(t, web("1", app))
	s.requireSite()
	must(t, s.manager.SetStopped(t.Context(), "data", true, "ana"))
	s.until("data has stopped", func(v *store.View) bool { return backendOf(v, "data/web").ID == "" })
	s.pushAndSync(map[string]string{"shop/compose.yaml": "", "data/compose.yaml": web("1", app)})
	plan := s.asks("shop", "removed")
	must(t, s.manager.SetStopped(t.Context(), "data", false, "ana"))
	s.untilStatusReports("instead of data/app, because stack shop needs approval")
	s.approve(plan)
	s.untilServedBy("data/app")
}
