package manager

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// listingWithWindow returns a gitswarm.yaml whose daily window opens after a delay.
func listingWithWindow(opensIn time.Duration, stacks string) string {
	from := time.Now().UTC().Add(opensIn)
	return fmt.Sprintf("environments: {production: {windows: [{from: '%s', to: '%s'}], stacks: [%s]}}\n",
		from.Format("15:04"), from.Add(2*time.Hour).Format("15:04"), stacks)
}

func (s *site) heldFor(name swarm.StackName, reason string) (record swarm.StackRecord) {
	s.Helper()
	s.until(fmt.Sprintf("%s is held: %s", name, reason), func(*store.View) bool {
		record = s.record(name)
		return record.Held() && strings.Contains(record.Problem.Text, reason)
	})
	return record
}

func (s *site) pushAndSync(files map[string]string) {
	s.push(files)
	s.synced()
}

func TestWindowHoldsCommitsButNoOperation(t *testing.T) {
	s, setSecret := siteWithSecret(t, web("1", withToken))
	first := s.record("shop").Accepted.Revision
	s.pushWeb("2", withToken)
	second := s.healthy("shop").Accepted.Revision
	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"web": 2}, "ana"))
	s.pushAndSync(map[string]string{"gitswarm.yaml": listingWithWindow(time.Hour, "{path: shop}")})
	s.pushWeb("3", withToken)
	held := s.heldFor("shop", "window opens").Head.Revision
	stillHeld := func(rollout uint64, running swarm.Revision) {
		t.Helper()
		s.rolloutEnds(rollout, swarm.PhaseHealthy)
		if r := s.heldFor("shop", "window opens"); r.Accepted.Revision != running || r.Head.Revision != held || r.Scale["web"] != 2 {
			t.Fatalf("accepted %s, head %s, scale %v; want %s, %s, 2", r.Accepted.Revision, r.Head.Revision, r.Scale, running, held)
		}
	}
	plan, err := s.manager.Plan(t.Context(), control.PlanRequest{})
	if must(t, err); len(plan.Stacks[0].Waits) != 1 || plan.Stacks[0].Problem != nil {
		t.Errorf("plan: %+v", plan.Stacks[0])
	}

	s.lead()
	s.synced()
	s.refuses(s.manager.Retry(t.Context(), "shop", "ana"), "window opens")
	must(t, s.manager.Restart(t.Context(), "shop", nil, "ana"))
	stillHeld(3, second)
	setSecret("two")
	stillHeld(4, second)
	_, err = s.manager.Rollback(t.Context(), "shop", first, "ana")
	must(t, err)
	if s.rolloutEnds(5, swarm.PhaseHealthy); s.record("shop").Held() {
		t.Fatal("the rollback has not canceled the held commit")
	}
	must(t, s.manager.Retry(t.Context(), "shop", "ana"))
	stillHeld(5, first)

	s.pushAndSync(map[string]string{"gitswarm.yaml": listingWithWindow(-time.Hour, "{path: shop}")})
	if r := s.healthy("shop"); s.secretOf(r) != "two" || r.Scale != nil || r.Accepted.Revision != held {
		t.Errorf("released %s with secret %q and scale %v", r.Accepted.Revision, s.secretOf(r), r.Scale)
	}
}

func TestExpediteReleasesOneCommitWhichStillRollsBack(t *testing.T) {
	s, _ := siteWithSecret(t, web("1", withToken))
	_, err := s.manager.Expedite(t.Context(), "shop", "urgent", "ana")
	s.refuses(err, "no commit is held")
	s.pushAndSync(map[string]string{
		"gitswarm.yaml": listingWithWindow(time.Hour, "{path: shop}"), "shop/compose.yaml": failing("    hostname: broken\n"),
	})
	s.heldFor("shop", "window opens")
	_, err = s.manager.Expedite(t.Context(), "shop", "urgent", "ana")
	must(t, err)
	s.lead()
	s.failNextTask("shop", swarm.PhaseRolledBack)
	s.pushWeb("2", withToken)
	s.heldFor("shop", "window opens")
	s.pushWeb("1", withToken) // a revert to what is running
	s.healthy("shop")
}

func TestApprovedRemovalWaitsForTheWindow(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", "    volumes: [data:/data]\nvolumes: {data: {}}\n")})
	s.healthy("blog")
	remove := func() {
		s.pushAndSync(map[string]string{"gitswarm.yaml": listingWithWindow(time.Hour, "{path: shop}")})
		_, err := s.manager.Approve(t.Context(), s.record("blog").Problem.Plan, "ana")
		must(t, err)
		s.lead()
		s.synced()
		if s.heldFor("blog", "window opens").Removing {
			t.Fatal("the stack is being removed outside the window")
		}
	}
	remove()
	s.pushAndSync(map[string]string{"gitswarm.yaml": listingWithWindow(time.Hour, "{path: shop}, {path: blog}")})
	s.healthy("blog")
	remove()
	s.pushAndSync(map[string]string{"gitswarm.yaml": listingWithWindow(-time.Hour, "{path: shop}")})
	s.until("blog is removed", func(*store.View) bool { return s.record("blog").Name == "" })
}

func TestNewWindowHoldsWhatAlreadyAwaitsApproval(t *testing.T) {
	for name, listed := range map[string]string{"removal": "{path: shop}", "change": "{path: shop}, {path: blog}"} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.image("1")
			s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", "    volumes: [data:/data]\nvolumes: {data: {}}\n")})
			before := s.healthy("blog")
			s.pushAndSync(map[string]string{
				"gitswarm.yaml":     "environments: {production: {stacks: [" + listed + "]}}\n",
				"blog/compose.yaml": web("1", "    volumes: [other:/data]\nvolumes: {other: {}}\n"),
			})
			s.pushAndSync(map[string]string{"gitswarm.yaml": listingWithWindow(time.Hour, listed)})
			_, err := s.manager.Approve(t.Context(), s.record("blog").Problem.Plan, "ana")
			must(t, err)
			if blog := s.record("blog"); !blog.Held() || blog.Removing || blog.Accepted != before.Accepted {
				t.Fatal("the approval took effect outside the window")
			}
			s.pushAndSync(map[string]string{"gitswarm.yaml": listingWithWindow(-time.Hour, listed)})
			s.until("the approval takes effect", func(*store.View) bool { return s.record("blog").Accepted != before.Accepted })
		})
	}
}

func TestRenameWaitsForTheWindow(t *testing.T) {
	s := siteWithSteps(t, "")
	old := s.runningReplicas()
	s.pushAndSync(map[string]string{
		"gitswarm.yaml": listingWithWindow(time.Hour, "{path: store}"), "store/compose.yaml": web("1", "x-gitswarm: {was: shop}\n"),
	})
	s.heldFor("store", "window opens")
	s.lead()
	s.synced()
	s.expectReplicas(old...)
	s.pushAndSync(map[string]string{"gitswarm.yaml": listingWithWindow(-time.Hour, "{path: store}")})
	s.healthy("store")
	if tasks := s.config.Store.View().Tasks("store"); len(tasks) != 1 || tasks[0].ID != old[0] {
		t.Errorf("tasks after the rename: %+v, want %s", tasks, old[0])
	}
}

func TestDependentStackStaysUntilItsDependencyIsDeployed(t *testing.T) {
	s, _ := siteWithSecret(t, web("1", withToken))
	s.pushAndSync(map[string]string{
		"gitswarm.yaml":    "environments: {production: {stacks: [{path: shop}, {path: api, after: shop}, {path: front, after: [api]}]}}",
		"api/compose.yaml": web("1", ""), "front/compose.yaml": web("1", ""),
	})
	before := s.healthy("front")
	stays := func(reason string, blocked bool) {
		t.Helper()
		if r := s.heldFor("front", "after shop, which "+reason); r.Accepted != before.Accepted || r.Problem.Hold.Blocked != blocked {
			t.Fatalf("accepted %s, hold %+v", r.Accepted.Revision, r.Problem.Hold)
		}
	}
	s.pushAndSync(map[string]string{"shop/compose.yaml": failing("    hostname: b\n"), "front/compose.yaml": web("1", "    hostname: b\n")})
	stays("is not deployed yet", false)
	s.lead()
	s.failNextTask("shop", swarm.PhaseRolledBack)
	stays("was rolled back", true)
	s.pushWeb("1", "    privileged: true\n")
	stays("was refused", true)
	s.pushWeb("2", withToken)
	if shop, front := s.healthy("shop"), s.healthy("front"); front.Rollout.Began.Before(shop.Rollout.Over) {
		t.Errorf("front began at %v, before shop was healthy at %v", front.Rollout.Began, shop.Rollout.Over)
	}
}
