package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// The stack waits for an image in between, as it would for an older manager during a rolling upgrade.
func TestUpgradeBuildsNothingUntilApproved(t *testing.T) {
	s := newSite(t)
	reaches := func(kind swarm.ProblemKind) {
		t.Helper()
		s.until("shop has the problem "+string(kind), func(v *store.View) bool {
			record, _ := v.Stack("shop")
			return record.Problem != nil && record.Problem.Kind == kind
		})
	}
	s.push(map[string]string{"shop/compose.yaml": web("1", "") + "  built: {build: .}\n", "shop/Dockerfile": "FROM scratch\n"})
	reaches(swarm.ProblemWaiting)
	s.stop()
	refused := revisions.Update(s.record("shop"), s.record("shop").Head, nil)
	refused.Problem = &swarm.Problem{Kind: swarm.ProblemLoad, Text: "build is not supported"}
	s.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{refused}}})

	s.config.Build = "next"
	s.lead()
	reaches(swarm.ProblemWaiting)
	s.image("1")
	must(t, s.manager.Retry(t.Context(), "shop", "ana"))
	reaches(swarm.ProblemApproval)
	_, err := s.manager.Approve(t.Context(), s.record("shop").Problem.Plan, "ana")
	must(t, err)
	if reaches(swarm.ProblemBuilding); s.record("shop").Accepted.Content != "" {
		t.Error("the stack was accepted without its image")
	}
}

func TestLostImageIsNotTakenForADifferentRendering(t *testing.T) {
	s := siteWithSteps(t, "")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    build: app\n    pull_policy: build\n"), "shop/app/Dockerfile": "FROM scratch\n"})
	lost := s.finishBuild("a")
	s.rolloutEnds(2, swarm.PhaseHealthy)
	s.pushAndSync(map[string]string{"blog/compose.yaml": web("1", "")})

	s.stop()
	lost.Nodes = nil
	s.propose(store.Command{PutImage: &lost})
	s.config.Build = "next"
	s.lead()
	s.until("the new build has read the stacks", func(v *store.View) bool { r, _ := v.Stack("blog"); return r.Inputs.Build == "next" })
	if reread := s.record("shop").Reread; reread != nil {
		t.Errorf("shop asks for an approval: %s", reread.Why)
	}
}

func TestMissingImageWithBuildSectionSuggestsBuilding(t *testing.T) {
	s := newSite(t)
	s.push(map[string]string{"shop/compose.yaml": web("1", "    build: .\n"), "blog/compose.yaml": web("1", "")})
	for name, want := range map[swarm.StackName]bool{"shop": true, "blog": false} {
		s.until("the stack waits for its image", func(v *store.View) bool {
			record, _ := v.Stack(name)
			return record.Problem != nil
		})
		if text := s.record(name).Problem.Text; strings.Contains(text, "pull_policy: build") != want {
			t.Errorf("%s: got %q", name, text)
		}
	}
}
