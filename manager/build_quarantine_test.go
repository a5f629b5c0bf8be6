package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// finishBuild plays the build queue: the build that shop waits for yields an image with a new digest.
func (s *site) finishBuild(digit string) swarm.ClusterImage {
	s.Helper()
	return s.finishBuildOf("shop", digit)
}

func (s *site) finishBuildOf(name swarm.StackName, digit string) swarm.ClusterImage {
	s.Helper()
	s.until("the stack awaits a build", func(v *store.View) bool { r, _ := v.Stack(name); return r.AwaitsBuild() })
	record := s.record(name)
	build, image := s.storeBuild(record, digit)
	update := revisions.Update(record, record.Head, nil)
	update.Version, update.Problem = 0, &swarm.Problem{Kind: swarm.ProblemBuilding, Builds: []string{build.ID}}
	s.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{update}}})
	must(s.T, s.manager.watches.Retry(s.Context(), record.Source))
	s.until("the stack has its image", func(v *store.View) bool { r, _ := v.Stack(name); return !r.AwaitsBuild() })
	return image
}

// storeBuild records that the first build of a stack has succeeded.
func (s *site) storeBuild(record swarm.StackRecord, digit string) (swarm.Build, swarm.ClusterImage) {
	s.Helper()
	stack, err := s.manager.content(s.Context(), record.Head.Content)
	must(s.T, err)
	build := stack.Builds[0]
	build.State = swarm.BuildSucceeded
	build.Image = swarm.ImageFacts{Manifest: swarm.Digest("sha256:" + strings.Repeat(digit, 64)), Platforms: build.Platforms}
	image := swarm.ClusterImage{Manifest: build.Image.Manifest, Facts: build.Image, Nodes: []swarm.NodeID{"n1"}}
	s.propose(store.Command{PutImage: &image})
	s.propose(store.Command{UpdateBuilds: &store.UpdateBuilds{Put: []swarm.Build{build}}})
	return build, image
}

func TestRebuiltImageStaysQuarantinedUntilRetried(t *testing.T) {
	s := siteWithSteps(t, "")
	good := s.healthy("shop").Accepted
	built := web("1", "    build: app\n    pull_policy: build\n")
	s.push(map[string]string{"shop/compose.yaml": built, "shop/app/Dockerfile": "FROM scratch\n"})
	lost := s.finishBuild("a")
	s.rolloutEnds(2, swarm.PhaseHealthy)
	_, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	must(t, err)
	s.rolloutEnds(3, swarm.PhaseHealthy)

	lost.Nodes = nil
	s.propose(store.Command{PutImage: &lost})
	s.push(map[string]string{"shop/compose.yaml": built + "# comment\n"})
	rebuilt := s.finishBuild("b")
	if r := s.record("shop"); r.Accepted != good || r.Problem == nil || r.Problem.Kind != swarm.ProblemQuarantine {
		t.Fatalf("accepted %s with problem %+v, want %s and a quarantine", r.Accepted.Revision, r.Problem, good.Revision)
	}

	must(t, s.manager.Retry(t.Context(), "shop", "ana"))
	s.rolloutEnds(4, swarm.PhaseHealthy)
	s.pushAndSync(map[string]string{"shop/compose.yaml": built})
	if r := s.record("shop"); r.Problem != nil || s.spec(r).Manifest != rebuilt.Manifest {
		t.Errorf("after the retry: problem %+v, image %s", r.Problem, s.spec(r).Manifest)
	}
}
