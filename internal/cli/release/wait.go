package release

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
)

const mergePollInterval = 5 * time.Second

// await waits until the images run. A later commit supersedes the release only if it changes those
// images; otherwise, its rollout is the one that counts.
func (r *release) await(ctx context.Context, done result) (err error) {
	deadline, commit := time.Now().Add(r.wait.Timeout), done.Commit
	if done.PullRequest != 0 {
		if err := r.awaitMerge(ctx, done.PullRequest, deadline); err != nil {
			return err
		}
		if commit, err = r.newestCommit(ctx); err != nil {
			return err
		}
	}
	for {
		outcome := r.awaitStacks(ctx, commit, deadline)
		if outcome != nil && !superseded(outcome) {
			return outcome
		}
		// Success is checked too: the cluster may have skipped this commit for one with other images.
		newest, err := r.newestCommit(ctx)
		switch {
		case superseded(err):
			return err
		case err != nil:
			fmt.Fprintln(r.app.Stderr, "cannot check for newer commits:", err)
			return outcome
		case outcome == nil || newest == commit:
			return outcome
		}
		commit = newest
		fmt.Fprintf(r.app.Stderr, "waiting for %.8s, which has the same images\n", commit)
	}
}

func superseded(err error) bool {
	exit, ok := errors.AsType[*cli.ExitError](err)
	return ok && exit.Code == status.CodeSuperseded
}

// newestCommit returns the head of the branch, provided that it has the release's images.
func (r *release) newestCommit(ctx context.Context) (string, error) {
	e, err := r.prepare(ctx, r.branch)
	if err != nil {
		return "", err
	}
	if len(e.Changes) > 0 {
		err := fmt.Errorf("superseded: %s sets %s to %s", e.parent.Revision.Short(), serviceName(e.Changes[0]), e.Changes[0].Old)
		return "", &cli.ExitError{Code: status.CodeSuperseded, Err: err}
	}
	return e.parent.Revision.Commit(), nil
}

// awaitStacks returns the first outcome that is not healthy. It waits for one stack at a time,
// because a wait for several takes a stack that the cluster does not have as removed successfully.
func (r *release) awaitStacks(ctx context.Context, commit string, deadline time.Time) error {
	for i, target := range r.targets {
		if i > 0 && target.Stack == r.targets[i-1].Stack {
			continue
		}
		if err := cli.AwaitGoal(ctx, r.app, status.Goal{Stack: target.Stack, Revision: commit}, time.Until(deadline)); err != nil {
			return err
		}
	}
	return nil
}

func (r *release) awaitMerge(ctx context.Context, number int, deadline time.Time) error {
	fmt.Fprintf(r.app.Stderr, "waiting for pull request %d to be merged\n", number)
	for {
		switch pull, err := r.api.Proposal(ctx, number); {
		case err != nil:
			fmt.Fprintln(r.app.Stderr, err)
		case pull.Merged:
			return nil
		case !pull.Open:
			return &cli.ExitError{Code: status.CodeRefused, Err: fmt.Errorf("pull request %d was closed without being merged", number)}
		}
		if time.Now().After(deadline) {
			return &cli.ExitError{Code: status.CodeTimeout, Err: fmt.Errorf("timed out: pull request %d has not been merged", number)}
		}
		if err := sleep.For(ctx, min(mergePollInterval, time.Until(deadline))); err != nil {
			return err
		}
	}
}
