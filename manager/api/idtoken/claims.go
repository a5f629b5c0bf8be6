package idtoken

import (
	"encoding/json"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// claims are the ID token claims that identify a CI job. GitHub and Forgejo use the same claim
// names. See:
//   - https://docs.github.com/en/actions/reference/security/oidc#oidc-token-claims
//   - https://docs.gitlab.com/ci/secrets/id_token_authentication/#token-payload
type claims struct {
	Repository   string      `json:"repository"`
	RepositoryID json.Number `json:"repository_id"` // a JSON number or a numeric string
	Ref          string      `json:"ref"`

	ProjectPath string      `json:"project_path"` // GitLab only
	ProjectID   json.Number `json:"project_id"`
	RefPath     string      `json:"ref_path"` // the full ref; GitLab's ref claim is "main" for refs/heads/main
}

// forForge returns the job's repository name, repository ID and ref. The claims that hold them
// depend on the forge type.
func (c claims) forForge(forge swarm.ForgeKind) (repository, id, ref string) {
	if forge == swarm.GitLab {
		return c.ProjectPath, c.ProjectID.String(), c.RefPath
	}
	return c.Repository, c.RepositoryID.String(), c.Ref
}

// tokenFor selects the user token whose trust rule matches a CI job. A rule for the job's ref takes
// precedence over a rule for any ref. The returned token has the job's repository ID filled in,
// even if that ID has not been stored yet.
func tokenFor(tokens []swarm.UserToken, c claims) (swarm.UserToken, error) {
	var found swarm.UserToken
	var rejection error
	for _, token := range tokens {
		jobs := *token.Jobs
		repository, id, ref := c.forForge(jobs.Forge)
		switch {
		case !strings.EqualFold(repository, jobs.Repository): // repository names are case-insensitive on all forges
			if rejection == nil {
				rejection = reject(errRepository, repository, "an admin must trust it; see `gitswarm user trust --help`")
			}
		case jobs.RepositoryID != "" && jobs.RepositoryID != id:
			rejection = reject(errRepositoryID, repository, "if this is expected, an admin must run `gitswarm user rm "+token.ID+"` and then `gitswarm user trust`")
		case jobs.Ref != "" && jobs.Ref != ref:
			rejection = reject(errRef, ref, "an admin can trust other refs; see `gitswarm user trust --help`")
		case found.ID == "" || found.Jobs.Ref == "" && jobs.Ref != "":
			jobs.RepositoryID = id
			found = token
			found.Jobs = &jobs
		}
	}
	if found.ID == "" {
		return found, rejection
	}
	return found, nil
}
