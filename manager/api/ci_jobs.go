package api

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/idtoken"
	"github.com/gitswarm/gitswarm/swarm"
)

// pinRepositoryTimeout is how long a CI job's request waits while the ID of the job's repository is
// saved in the Raft log.
const pinRepositoryTimeout = 10 * time.Second

// anyRef is the ref value that trusts CI jobs on every branch and tag. For the operator and admin
// roles it is not the default and must be given explicitly.
const anyRef = "any"

type trustBody struct {
	Forge      string `json:"forge" enum:"github,gitlab,forgejo"`
	Issuer     string `json:"issuer,omitempty" maxLength:"255" doc:"HTTPS issuer URL in the forge's ID tokens; defaults to that of github.com or gitlab.com"`
	Repository string `json:"repository" minLength:"1" maxLength:"255" doc:"such as org/stacks"`
	Ref        string `json:"ref,omitempty" maxLength:"255" doc:"a full ref such as refs/heads/main, or any; defaults to the branch that the cluster deploys, but is required for the operator and admin roles"`
	Role       string `json:"role" enum:"viewer,ci,operator,admin"`
	Source     string `json:"source,omitempty" maxLength:"255" doc:"restrict access to this source; only for the viewer and ci roles"`

	Environment string `json:"environment,omitempty" maxLength:"63" doc:"restrict access to this environment; not for the admin role"`
}

// trustJobs allows the CI jobs of a repository to call the API without a stored secret.
func (s *Server) trustJobs(ctx context.Context, in *struct{ Body trustBody }) (*body[Trusted], error) {
	r := in.Body
	role := swarm.UserRole(r.Role)
	if r.Ref == "" && role != swarm.UserViewer && role != swarm.UserCI {
		return nil, Invalid("anyone who can push a branch would get role "+r.Role, "pass --ref refs/heads/main for a protected branch, or --ref any")
	}
	req := swarm.TrustedJobs{Forge: swarm.ForgeKind(r.Forge), Issuer: r.Issuer, Repository: r.Repository}
	if r.Ref != anyRef {
		req.Ref = cmp.Or(r.Ref, s.trackedRef(r))
	}
	jobs, err := idtoken.Jobs(req)
	if err != nil {
		return nil, Invalid(err.Error(), "")
	}
	for _, other := range s.tokens() {
		if other.Jobs != nil && idtoken.Same(*other.Jobs, *jobs) {
			return nil, Conflict(other.Name+" is already trusted with role "+string(other.Role), "run `gitswarm user rm "+other.ID+"` to revoke it")
		}
	}

	scope, err := tokenScope(r.Source, r.Environment)
	if err != nil {
		return nil, err
	}
	_, id, _ := access.NewToken()
	token := swarm.UserToken{
		ID: id, Name: idtoken.Name(*jobs), Role: role, Source: scope, Created: time.Now().UTC().Truncate(time.Second), Jobs: jobs,
	}
	if err := s.putToken(ctx, token); err != nil {
		return nil, err
	}
	return answer(Trusted{Token: tokenView(token, time.Now()), Audience: Audience(s.cluster().ID), Pin: s.newestPin()})
}

// trackedRef returns the branch from which the cluster deploys a repository, or main if it does not.
func (s *Server) trackedRef(r trustBody) string {
	for _, source := range s.View().Sources() {
		selected := (r.Source == "" || r.Source == string(source.ID)) && (r.Environment == "" || strings.EqualFold(r.Environment, source.ScopeName()))
		same := strings.HasSuffix(strings.ToLower(strings.TrimSuffix(source.URL, ".git")), strings.ToLower(r.Repository))
		if branch := cmp.Or(source.Status.Head.Branch(), source.Branch); selected && same && branch != "" {
			return "refs/heads/" + branch
		}
	}
	return "refs/heads/main"
}

func jobsView(jobs *swarm.TrustedJobs) *TrustedJobs {
	if jobs == nil {
		return nil
	}
	return &TrustedJobs{Forge: string(jobs.Forge), Issuer: jobs.Issuer, Repository: jobs.Repository, Ref: jobs.Ref, RepositoryID: jobs.RepositoryID}
}

// authenticateJob verifies a CI job's ID token and returns the caller. When the first job
// authenticates, the ID of its repository is saved. Later jobs must have the same repository ID,
// not just the same repository name.
func (s *Server) authenticateJob(ctx context.Context, idToken string) (access.Caller, error) {
	token, err := s.jobs.Find(ctx, s.tokens(), Audience(s.cluster().ID), idToken)
	if err != nil {
		return access.Caller{}, err
	}
	if stored := access.TokenOf(s.tokens(), token.ID); stored.Jobs == nil || stored.Jobs.RepositoryID != token.Jobs.RepositoryID {
		ctx, cancel := context.WithTimeout(ctx, pinRepositoryTimeout)
		defer cancel()
		if err := s.Users.PutToken(ctx, token, ""); err != nil {
			return access.Caller{}, Unavailable("record the trusted repository ID: "+err.Error(), "try again")
		}
	}
	return access.OfToken(token), nil
}
