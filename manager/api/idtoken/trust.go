package idtoken

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// defaultIssuers are the ID token issuers of the hosted forges. A self-hosted forge uses its own
// URL; for GitHub Enterprise Server that is https://HOST/_services/token.
var defaultIssuers = map[swarm.ForgeKind]string{
	swarm.GitHub: "https://token.actions.githubusercontent.com",
	swarm.GitLab: "https://gitlab.com",
}

var repositoryName = lazyregexp.New(`^[\w.-]+(/[\w.-]+)+$`)

// Jobs validates a trust rule for CI jobs and fills in the default issuer. Errors explain the
// expected format.
func Jobs(jobs swarm.TrustedJobs) (*swarm.TrustedJobs, error) {
	jobs.Issuer = strings.TrimSuffix(cmp.Or(jobs.Issuer, defaultIssuers[jobs.Forge]), "/")
	u, err := url.Parse(jobs.Issuer)
	switch {
	case jobs.Issuer == "":
		return nil, fmt.Errorf("this forge has no default ID token issuer: pass --issuer https://HOST/api/actions")
	case err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return nil, fmt.Errorf("invalid ID token issuer %q: must be a URL starting with https://", jobs.Issuer)
	case !repositoryName.MatchString(jobs.Repository):
		return nil, fmt.Errorf("invalid repository %q: use the form org/stacks", jobs.Repository)
	case jobs.Ref != "" && !strings.HasPrefix(jobs.Ref, "refs/"):
		return nil, fmt.Errorf("%q is not a full ref: use refs/heads/%s for a branch, or refs/tags/%[1]s for a tag", jobs.Ref, jobs.Ref)
	}
	return &jobs, nil
}

// Name returns the name of a trust rule as shown in lists and events, such as "github:org/stacks".
func Name(jobs swarm.TrustedJobs) string {
	name := string(jobs.Forge) + ":" + jobs.Repository
	if jobs.Ref != "" {
		name += "@" + jobs.Ref
	}
	return name
}

// Same reports whether a and b match the same jobs.
func Same(a, b swarm.TrustedJobs) bool {
	return a.Issuer == b.Issuer && strings.EqualFold(a.Repository, b.Repository) && a.Ref == b.Ref
}
