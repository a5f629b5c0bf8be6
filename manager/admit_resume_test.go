package manager

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/store"
)

// siteOnSecondVolume runs shop on the volume "new". A rollback returns it to "pg".
func siteOnSecondVolume(t *testing.T) *site {
	s := siteWithData(t)
	s.push(map[string]string{"shop/compose.yaml": volumeCalled("new", "")})
	s.approve(s.asks("shop", "shop/pg"))
	s.settlesOn("shop", "new")
	return s
}

func (s *site) rollBackToFirstVolume() {
	s.Helper()
	_, err := s.manager.Rollback(s.Context(), "shop", "", "ana")
	s.approve(s.planIn(err, "shop/new"))
	s.settlesOn("shop", "pg")
}

func builtOnThirdVolume() map[string]string {
	return map[string]string{
		"shop/compose.yaml":   strings.Replace(volumeCalled("third", ""), "image: REGISTRY/web:1", "build: app", 1),
		"shop/app/Dockerfile": "FROM scratch\n",
	}
}

func TestOnlyARiskThatArisesDuringAWaitNeedsAnotherApproval(t *testing.T) {
	const stacks = "{path: shop}, {path: keep}"
	for name, test := range map[string]struct{ build, window, newRisk bool }{
		"build":            {true, false, false},
		"build, new risk":  {true, false, true},
		"window, new risk": {false, true, true},
		"both":             {true, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			s, files := siteOnSecondVolume(t), builtOnThirdVolume()
			if !test.build {
				files["shop/compose.yaml"] = volumeCalled("third", "")
			}
			if test.window {
				files["gitswarm.yaml"] = listingWithWindow(time.Hour, stacks)
			}
			s.pushAndSync(files)
			first := s.asks("shop", "shop/new")
			if s.approve(first); test.newRisk {
				s.rollBackToFirstVolume()
			}
			if test.build {
				s.finishBuild("a")
			}
			if test.window {
				s.pushAndSync(map[string]string{"gitswarm.yaml": listingWithWindow(-time.Hour, stacks)})
			}
			if canceled := test.window && test.newRisk; canceled {
				s.settlesOn("shop", "pg")
				s.approve(s.planIn(s.manager.Retry(t.Context(), "shop", "ana"), "remains in volume shop/pg"))
			} else if test.newRisk {
				second := s.asks("shop", "remains in volume shop/pg")
				s.pushAndSync(map[string]string{"README": "unrelated"})
				s.approvalFails(first)
				s.settlesOn("shop", "pg")
				s.approve(second)
			}
			s.settlesOn("shop", "third")
		})
	}
}

func TestApprovalOfACommitThatHasNotStartedDoesNotCoverAnotherMount(t *testing.T) {
	s := siteWithData(t)
	must(t, s.manager.Suspend(t.Context(), "shop", "sale", "ana"))
	s.pushAndSync(map[string]string{"shop/compose.yaml": volumeCalled("new", "")})
	s.approve(s.asks("shop", "shop/pg"))

	s.image("2")
	sameMount := strings.Replace(volumeCalled("new", ""), "web:1", "web:2", 1)
	s.pushAndSync(map[string]string{"shop/compose.yaml": sameMount})
	if problem := s.record("shop").Problem; problem != nil {
		t.Fatalf("the approved mount is questioned again: %s", problem.Text)
	}
	s.pushAndSync(map[string]string{"shop/compose.yaml": volumeCalled("third", "")})
	s.asks("shop", "remains in volume shop/pg")
}

func TestHeldRemovalWithANewRiskNeedsAnotherApproval(t *testing.T) {
	s := siteOnSecondVolume(t)
	s.pushAndSync(map[string]string{"gitswarm.yaml": listingWithWindow(time.Hour, "{path: keep}")})
	s.approve(s.asks("shop", "shop/new"))
	s.rollBackToFirstVolume()
	s.pushAndSync(map[string]string{"gitswarm.yaml": listingWithWindow(-time.Hour, "{path: keep}")})
	plan := s.asks("shop", "shop/pg")
	s.pushAndSync(map[string]string{"README": "unrelated"})
	s.approve(plan)
	s.until("shop is removed", func(v *store.View) bool { _, exists := v.Stack("shop"); return !exists })
}

func TestApplyWithANewRiskIsRefusedAfterItsBuild(t *testing.T) {
	s := siteOnSecondVolume(t)
	s.applyApproved(builtOnThirdVolume())
	s.rollBackToFirstVolume()
	s.storeBuild(s.record("shop"), "a")
	l := &leader{watches: s.manager.watches, commits: newAccepter(s.manager.renderer, s.manager.watches)}
	must(t, l.acceptBuilt(t.Context(), s.record("shop")))
	if r := s.record("shop"); !manual.ApplyRefused(r) || !strings.Contains(r.Problem.Text, "shop/pg") {
		t.Errorf("shop is at %s with problem %+v", r.Head.Revision, r.Problem)
	}
}

func TestGiverKeepsRunningWhileItsReceiverHasANewRisk(t *testing.T) {
	const stacks = "{path: shop}, {path: keep}"
	s := siteOnSecondVolume(t)
	const worker = "worker: {image: REGISTRY/web:1, deploy: {update_config: {monitor: 0s}}}"
	s.pushAndSync(map[string]string{"keep/compose.yaml": web("1", "") + "  " + worker + "\n"})
	before := s.healthy("keep").Accepted
	s.pushAndApprove(map[string]string{
		"gitswarm.yaml": listingWithWindow(time.Hour, stacks), "keep/compose.yaml": web("1", ""),
		"shop/compose.yaml": strings.Replace(volumeCalled("third", ""), "services: {", "services: {"+worker+", ", 1),
	})
	s.rollBackToFirstVolume()
	s.pushAndSync(map[string]string{"gitswarm.yaml": listingWithWindow(-time.Hour, stacks)})
	if giver := s.heldFor("keep", "shop, which needs approval"); giver.Rollout.To != before || len(giver.History) != 2 {
		t.Fatalf("keep was released: %+v", giver.History)
	}
	s.approve(s.asks("shop", "shop/pg"))
	s.healthy("keep")
}
