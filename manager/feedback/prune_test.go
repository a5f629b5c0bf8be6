package feedback

import (
	"testing"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/swarm"
)

// The error is cleared even if no action ever succeeded for the pull request.
func TestClosingPullRequestClearsItsError(t *testing.T) {
	repo := &repoState{
		config: new(gitsync.OnPullRequest), open: forge.PullRequests{All: []forge.PullRequest{{Number: 8}}},
		pulls: map[int]*pullState{7: {problem: "7 was refused"}, 8: {problem: "8 was refused"}, 9: {}},
	}
	r := &round{repo: repo}
	repo.prunePulls([]swarm.Review{{Number: 9}})
	if got := r.firstProblem(); got != "pull request 8: 8 was refused" || repo.pulls[9] == nil {
		t.Errorf("got problem %q and state %v for reviewed pull request 9; want the problem of 8 and non-nil state", got, repo.pulls[9])
	}
	repo.config = nil
	if repo.prunePulls(nil); r.firstProblem() != "" {
		t.Errorf("with pull_requests disabled: got problem %q, want none", r.firstProblem())
	}
}
