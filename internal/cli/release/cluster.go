package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/env"
	"github.com/gitswarm/gitswarm/internal/imageedit"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// lookupTimeout limits how long a release waits for the cluster's variables.
const lookupTimeout = 15 * time.Second

// cluster is what the cluster adds to the files in git.
type cluster struct {
	status    status.Status
	variables map[swarm.StackName]map[string]string // nil if they are not known
	failure   error                                 // why they are not
}

// readCluster updates r.cluster. Most releases work without a cluster, so a failure is left to checkEffect.
func (r *release) readCluster(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var c cluster
	client, err := r.app.Client()
	if err == nil {
		err = client.Get(ctx, "/v1/status", nil, &c.status)
	}
	if err == nil {
		c.variables, err = env.Stored(ctx, client)
	}
	failed, _ := errors.AsType[*failure.Failure](err)
	switch {
	case err == nil:
		r.cluster = c
	case failed != nil && failed.Status == http.StatusNotFound: // an earlier release, which stores no variables
		r.cluster.variables = map[swarm.StackName]map[string]string{}
	case failed != nil && failed.Status == http.StatusUnprocessableEntity:
		r.cluster.failure = errors.New("the manager runs an older version; run `gitswarm cluster upgrade`")
	default:
		r.cluster.failure = err
	}
}

// storedVariables implements imageedit.Editor.Stored.
func (r *release) storedVariables(environment string, stack swarm.StackName) map[string]string {
	if !r.deploysHere(environment, stack) {
		return nil
	}
	return r.cluster.variables[stack]
}

// deploysHere returns false if the cluster's stack of that name runs another environment or branch. It is then
// another stack, and this one is on another cluster.
func (r *release) deploysHere(environment string, stack swarm.StackName) bool {
	return !slices.ContainsFunc(r.cluster.status.Sources, func(source status.Source) bool {
		otherEnvironment := environment != "" && source.Environment != "" && source.Environment != environment
		return slices.Contains(source.Stacks, string(stack)) && (otherEnvironment || branchOf(source) != r.branch)
	})
}

// checkEffect fails if a stored variable could override an edit, and the stack's cluster cannot tell.
func (r *release) checkEffect(ctx context.Context, editor *imageedit.Editor, edited imageedit.Result) error {
	for _, c := range edited.Changes {
		if r.cluster.variables != nil && r.deploysHere(c.Environment, c.Stack) {
			continue
		}
		if name := editor.Overridable(ctx, edited, c); name != "" {
			cause := cmp.Or(r.cluster.failure, errors.New("this cluster deploys another environment or branch"))
			return fmt.Errorf("nothing was pushed, because the image of %s would not change if the cluster stores %s, which cannot be checked: %w\n"+
				"Give this command access to the cluster with --context or GITSWARM_HOST, or set %[2]s under `variables:` in gitswarm.yaml",
				serviceName(c), name, cause)
		}
	}
	return nil
}

// checkSources fails if no commit can reach one of the stacks.
func (r *release) checkSources() error {
	for _, target := range r.targets {
		if slices.ContainsFunc(r.cluster.status.Stacks, func(s status.Stack) bool { return s.Name == string(target.Stack) && s.Sync == status.Detached }) {
			return fmt.Errorf("nothing was pushed, because the source of %[1]s was removed; run `gitswarm status %[1]s`", target.Stack)
		}
	}
	return nil
}

// checkRunning fails unless the cluster runs the release's images. A healthy rollout of the commit
// does not prove that, because a variable may have been stored in the meantime.
func (r *release) checkRunning(ctx context.Context) error {
	for _, target := range r.targets {
		var d deployment
		if err := r.app.Get(ctx, "/v1/stacks/"+url.PathEscape(string(target.Stack)), nil, &d.Stack); err != nil {
			return fmt.Errorf("check the image of %s/%s: %w", target.Stack, target.Service, err)
		}
		if service, _ := d.service(target.Service); service.Image != target.Image {
			return &cli.ExitError{Code: status.CodeSuperseded, Err: fmt.Errorf(
				"%s/%s runs %s, although git has %s; look for a variable that overrides it with `gitswarm var ls %[1]s`",
				target.Stack, target.Service, cmp.Or(service.Image, "nothing"), target.Image)}
		}
	}
	return nil
}
