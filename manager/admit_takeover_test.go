package manager

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func asksAboutData(problem *swarm.Problem) bool {
	return slices.ContainsFunc(risksOf(problem), func(r swarm.Risk) bool { return r.Data != "" })
}

// crashReceiver moves shop's database to stack db, where it crashes, and waits for its return.
func (s *site) crashReceiver(giver, volume string) {
	s.withAgentPaused(func() {
		s.pushAndApprove(map[string]string{"shop/compose.yaml": giver, "db/compose.yaml": withDatabaseKeys(volume, "command: [a], ")})
		stack, err := s.manager.content(s.Context(), s.record("db").Head.Content)
		must(s.T, err)
		s.crashing = stack.Services[0].Spec
	})
	s.changesEnd(changelog.RolledBack)
	s.databaseRunsIn("shop", "shop")
}

func TestAGiverAsksAgainWhenItLosesItsReceiver(t *testing.T) {
	owned, emptied := withDatabase("{}"), withDatabase("")
	directory := strings.NewReplacer("pg:/data", "/srv/pg:/data", "volumes: {pg: {}}\n", "").Replace(owned)
	for name, test := range map[string]struct {
		original, giver string
		receiver        string // that cannot be placed; empty for one that crashes
		then            []string
	}{
		"deleted":         {owned, emptied, withDatabase(wasShopVolume), []string{""}},
		"crashed":         {owned, emptied, "", []string{""}},
		"giver removed":   {owned, "", withDatabase(wasShopVolume), []string{""}},
		"service dropped": {owned, emptied, withDatabase(shopVolume), []string{emptied}},
		"refused first":   {owned, emptied, withDatabase(shopVolume), []string{"services: [", "services: [[", ""}},
		"host directory":  {directory, emptied, directory, []string{""}},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteBeforeMove(t, test.original)
			if test.receiver == "" {
				s.crashReceiver(test.giver, wasShopVolume)
			} else {
				stuck := strings.ReplaceAll(test.receiver, "deploy: {", "deploy: {placement: {constraints: [node.labels.a==b]}, ")
				s.pushAndApprove(map[string]string{"shop/compose.yaml": test.giver, "db/compose.yaml": stuck})
			}
			for _, file := range test.then {
				s.heldFor("shop", "db, which")
				s.pushAndSync(map[string]string{"db/compose.yaml": file})
			}
			problem := s.record("shop").Problem
			if live := liveDatabases(s.config.Store.View()); !asksAboutData(problem) || len(live) != 1 {
				t.Fatalf("%d databases run, and shop's problem is %+v", len(live), problem)
			}
			s.pushAndSync(map[string]string{"README": "unrelated"})
			s.approve(problem.Plan)
			s.until("the database is removed", func(v *store.View) bool { return len(liveDatabases(v)) == 0 })
			s.moveIsOver()
		})
	}
}

func TestARevertedMoveKeepsThePlanOfItsPush(t *testing.T) {
	s := siteBeforeMove(t, withDatabase("{}"))
	s.crashReceiver(withDatabase(""), wasShopVolume)
	s.pushAndSync(map[string]string{"shop/compose.yaml": withDatabase("{}"), "db/compose.yaml": ""})
	plan := pendingPlan(s.record("db"))
	s.pushAndSync(map[string]string{"README": "unrelated"})
	if problem := s.record("db").Problem; asksAboutData(problem) {
		t.Errorf("shop uses the data, but %s", problem.Text)
	}
	s.approve(plan)
	s.moveIsOver()
	s.databaseRunsIn("shop", "shop")
}

func TestAFixedReceiverEndsTheRiskOfItsGiver(t *testing.T) {
	s := siteBeforeMove(t, withDatabase("{}"))
	for _, keys := range []string{"typo: 1, ", ""} {
		s.pushAndSync(map[string]string{"shop/compose.yaml": withDatabase(""), "db/compose.yaml": withDatabaseKeys(wasShopVolume, keys)})
		if problem := s.record("shop").Problem; asksAboutData(problem) != (keys != "") {
			t.Fatalf("with keys %q, shop's problem is %+v", keys, problem)
		}
	}
	s.pushAndApprove(map[string]string{"README": "unrelated"})
	s.databaseRunsIn("db", "db")
}
