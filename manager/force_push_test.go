package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// amend rewords the newest commit, and returns the record of the new one.
func (s *site) amend(subject string) changelog.Change {
	s.Helper()
	s.git(s.repo, "-c", "user.name=Ana", "-c", "user.email=ana@example.org", "commit", "--amend", "-qm", subject)
	s.synced()
	change, _ := s.config.Store.View().CommitResult(s.source, s.head())
	return change
}

func TestAnAmendedCommitFailsUntilARetrySucceeds(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.image("2")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	var during changelog.Change
	s.withAgentPaused(func() {
		s.pushChange(map[string]string{"shop/compose.yaml": web("2", "")})
		stack, err := s.manager.content(t.Context(), s.record("shop").Accepted.Content)
		must(t, err)
		s.crashing, during = stack.Services[0].Spec, s.amend("during the rollout")
	})
	s.wantExitCode(during, status.CodeFailed)
	after := s.amend("after the rollback")
	s.wantExitCode(after, status.CodeFailed)

	s.pushChange(map[string]string{"README.md": "one"})
	s.pushChange(map[string]string{"README.md": "two"})
	s.wantExitCode(s.amend("the failed commit is still an ancestor"), status.CodeHealthy)

	s.withAgentPaused(func() { s.crashing = "" })
	must(t, s.manager.Retry(t.Context(), "shop", "ana"))
	s.wantExitCode(after, status.CodeHealthy)
}

func TestTheForgeFollowsARetryOfAnAmendedCommit(t *testing.T) {
	s := newSite(t)
	forge := s.withForge("github", "commit_status: {forge: github}\n")
	s.waitForStatus(forge, "success", "stack shop is healthy")
	s.withAgentPaused(func() {
		s.pushAndSync(map[string]string{"shop/compose.yaml": web("2", withData)})
		s.crashes("shop/web")
	})
	s.rolloutEnds(2, swarm.PhaseRolledBack)
	s.amend("reworded")
	s.waitForStatus(forge, "failure", "shop was rolled back; run `gitswarm status` for details")

	s.withAgentPaused(func() { s.crashing = "" })
	must(t, s.manager.Retry(t.Context(), "shop", "ana"))
	s.waitForStatus(forge, "success", "stack shop is healthy")
}

func TestAnAmendedCommitWaitsForTheSamePlan(t *testing.T) {
	on := func(volume string) string {
		return web("1", "    volumes: [\""+volume+":/data\"]\nvolumes: {"+volume+": {}}\n")
	}
	for name, next := range map[string]string{"another volume": on("latter"), "removal": ""} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.image("1")
			s.push(map[string]string{"shop/compose.yaml": on("former"), "blog/compose.yaml": web("1", "")})
			s.healthy("shop")
			plan := s.pushChange(map[string]string{"shop/compose.yaml": next}).Part("shop").Approval.Plan
			amended := s.amend("reworded")
			s.wantExitCode(amended, status.CodeHeld)
			_, err := s.manager.Approve(t.Context(), plan, "ana")
			must(t, err)
			s.wantExitCode(amended, status.CodeHealthy)
		})
	}
}
