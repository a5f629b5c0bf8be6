package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// failBuild plays the build queue: the build that shop waits for fails.
func (s *site) failBuild() {
	s.Helper()
	record := s.record("shop")
	stack, err := s.manager.content(s.Context(), record.Head.Content)
	must(s.T, err)
	build := stack.Builds[0]
	build.State = swarm.BuildFailed
	s.propose(store.Command{UpdateBuilds: &store.UpdateBuilds{Put: []swarm.Build{build}}})
	update := revisions.Update(record, record.Head, &swarm.Problem{Kind: swarm.ProblemBuildFailed, Builds: []string{build.ID}})
	s.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{update}}})
}

// siteWithFailedBuild runs a commit that uses PASSWORD. The next one also uses LEVEL, and VERSION for its build.
func siteWithFailedBuild(t *testing.T) (*site, changelog.Change) {
	s := siteWithVariables(t)
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	const keys = "    build: {context: app, args: {VERSION: '${VERSION:-1}'}}\n    pull_policy: build\n" +
		"    environment: {PASSWORD: $PASSWORD, LEVEL: '${LEVEL:-}'}\n"
	commit := s.pushChange(map[string]string{"shop/compose.yaml": web("1", keys), "shop/app/Dockerfile": "FROM scratch\n"})
	s.failBuild()
	s.wantOutcome(commit.ID, changelog.Failed)
	return s, commit
}

func TestVariableDoesNotRepeatTheFailureOfABuild(t *testing.T) {
	for name, want := range map[string]struct {
		outcome changelog.Outcome
		code    int
	}{
		"PASSWORD": {changelog.Succeeded, status.CodeHealthy},
		"LEVEL":    {changelog.Waiting, status.CodeHeld},
		"UNUSED":   {changelog.Waiting, status.CodeHeld},
	} {
		t.Run(name, func(t *testing.T) {
			s, commit := siteWithFailedBuild(t)
			failure := *s.record("shop").Problem
			s.variablesEnd(control.VariablesRequest{Set: map[string]string{name: "second"}}, want.outcome)
			id := commit.ID + 1
			s.wantGoalExitCode(status.Goal{Change: id.String(), Stack: "shop", Variables: true}, want.code)
			if now := s.record("shop").Problem; now.Kind != failure.Kind || !now.Since.Equal(failure.Since) {
				t.Errorf("the problem is now %+v, was %+v", now, failure)
			}
			if result, _ := s.config.Store.View().CommitResult(s.source, s.head()); result.ID != commit.ID {
				t.Errorf("the commit has the result of %s", result.ID)
			}

			s.pushAndSync(map[string]string{"shop/app/Dockerfile": "FROM scratch\nUSER 1\n"})
			s.failBuild()
			s.pushAndSync(map[string]string{"shop/app/Dockerfile": "FROM scratch\nUSER 2\n"})
			s.finishBuild("a")
			s.wantOutcome(id, changelog.Succeeded)
		})
	}
}

func TestVariableOfAFailedBuildIsAnotherAttempt(t *testing.T) {
	s, commit := siteWithFailedBuild(t)
	s.setVariable("VERSION", "2")
	s.failBuild()
	s.wantOutcome(commit.ID+1, changelog.Failed)
}
