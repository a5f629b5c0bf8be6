package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/env"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// lookupTimeout limits how long a release waits for the cluster's variables.
const lookupTimeout = 15 * time.Second

// cluster is what the cluster adds to the files in git. It is zero if no cluster is accessible.
type cluster struct {
	status    status.Status
	variables map[swarm.StackName]map[string]string
}

// readCluster updates r.cluster. A release works without a cluster, so a failure is only a warning;
// --wait checks the result.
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
	case failed != nil && failed.Status == http.StatusUnprocessableEntity:
		fmt.Fprintln(r.app.Stderr, "warning: cannot check whether a stored variable overrides the image, because the manager runs an older version; run `gitswarm cluster upgrade`")
	case cmp.Or(r.app.Host, r.app.Context, os.Getenv("GITSWARM_HOST"), os.Getenv("GITSWARM_CONTEXT")) != "":
		fmt.Fprintln(r.app.Stderr, "warning: cannot check whether a stored variable overrides the image:", err)
	}
}

// storedVariables implements imageedit.Editor.Stored. A stack of the same name that runs another
// environment or branch is another stack: this one is on another cluster.
func (r *release) storedVariables(environment string, stack swarm.StackName) map[string]string {
	for _, source := range r.cluster.status.Sources {
		otherEnvironment := environment != "" && source.Environment != "" && source.Environment != environment
		if slices.Contains(source.Stacks, string(stack)) && (otherEnvironment || branchOf(source) != r.branch) {
			return nil
		}
	}
	return r.cluster.variables[stack]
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
