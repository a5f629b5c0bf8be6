package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestRollbackToRolloutTellsVariablesApart(t *testing.T) {
	s := siteWithVariables(t)
	rollouts := map[string]uint64{"first": s.runsWithPassword("first").Rollout.ID}
	for _, password := range []string{"second", "third"} {
		s.setVariable("PASSWORD", password)
		rollouts[password] = s.runsWithPassword(password).Rollout.ID
	}
	for _, password := range []string{"first", "third", "second"} {
		_, err := s.manager.RollbackToRollout(t.Context(), "shop", rollouts[password], "ana")
		s.approveRevivedPassword(err)
		s.runsWithPassword(password)
	}
}

func TestRollbackDuringASuspensionLeavesTheVersionThatServes(t *testing.T) {
	s := newSite(t)
	deploy := func(tag string) swarm.Revision {
		s.image(tag)
		s.push(map[string]string{"shop/compose.yaml": web(tag, "")})
		s.synced()
		return s.record("shop").Head.Revision
	}
	first := deploy("1")
	s.healthy("shop")
	deploy("2")
	s.healthy("shop")
	must(t, s.manager.Suspend(t.Context(), "shop", "sale", "ana"))
	deploy("3")

	if to, err := s.manager.Rollback(t.Context(), "shop", "", "ana"); to != first {
		t.Fatalf("the rollback leads to %s (%v), want %s", to, err, first)
	}
	must(t, s.manager.Resume(t.Context(), "shop", "ana"))
	s.until("the first version runs", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Healthy.Revision == first
	})
}

func TestRollbackToRolloutCanBeApproved(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(database("former"))
	s.healthy("shop")
	s.push(database("latter"))
	s.approve(s.asks("shop", "shop/former"))
	s.settlesOn("shop", "latter")

	_, err := s.manager.RollbackToRollout(t.Context(), "shop", 1, "ana")
	s.approve(s.planIn(err, "shop/latter"))
	s.settlesOn("shop", "former")
}

func TestArchivedHistoryIsNotGarbage(t *testing.T) {
	s := newSite(t)
	segment := changelog.Segment{Blob: "sha256:archived", Newest: s.config.Store.Now()}
	must(t, s.manager.propose(t.Context(), store.Command{Archive: &changelog.Archival{Into: &segment}}))
	if live, err := s.manager.liveBlobs(t.Context(), s.config.Store.View()); !live[segment.Blob] {
		t.Errorf("garbage collection would delete the segment (%v)", err)
	}
}
