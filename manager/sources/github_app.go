package sources

import (
	"errors"

	"github.com/gitswarm/gitswarm/internal/githubapp"
	"github.com/gitswarm/gitswarm/swarm"
)

// checkGitHubApp rejects a GitHub App that is incomplete, or that another manager could not use.
func (s *Sources) checkGitHubApp(credential swarm.Credential) error {
	if credential.GitHubAppID != "" && !s.config.Store.Speaks(swarm.BuildLevel) {
		return errors.New("a manager runs an older build that does not support GitHub Apps; upgrade it first")
	}
	return githubapp.Validate(credential)
}
