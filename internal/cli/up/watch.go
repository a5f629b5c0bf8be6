package up

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// pollInterval is how often the files are checked. Unlike inotify, polling also works in the shared
// directories of virtual machines.
const pollInterval = 250 * time.Millisecond

// watchTree deploys s and then each change, until ctx is canceled or the project is taken down. A
// change supersedes a build or a rollout that is still running.
func (d *deployer) watchTree(ctx context.Context, s *snapshot) error {
	rules := &ruleWatcher{host: d.host, stack: s.Name}
	for deployed := false; ; {
		rules.follow(s) // before the build reads the files, so that no change is missed
		result, err := d.submit(ctx, s)
		rules.follow(s)
		if err != nil && !fixableByEditing(err) {
			return err
		}
		deployed = deployed || err == nil
		rollout, cancel := context.WithCancel(ctx)
		var progress sync.WaitGroup
		progress.Go(func() {
			if err == nil {
				err = d.await(rollout, s, result)
			}
			if rollout.Err() == nil {
				d.report(err)
			}
		})
		next := d.nextChange(ctx, s, rules)
		cancel()
		progress.Wait()
		if next == nil {
			if deployed {
				fmt.Fprintf(d.app.Stderr, "stopped watching; %s keeps running until `gitswarm down`\n", s.Name)
				writeNextStep(d.app, s)
			}
			return nil
		}
		if s = next; deployed {
			if err := d.awaitRollbackTarget(ctx, s.Name); err != nil {
				return fmt.Errorf("stopped watching %s: %w", s.Name, err)
			}
		}
		fmt.Fprintln(d.app.Stderr, "files changed, deploying")
	}
}

// fixableByEditing reports whether the cluster refused the project's files or variables.
func fixableByEditing(err error) bool {
	_, refused := errors.AsType[*cli.ExitError](err)
	failed, ok := errors.AsType[*failure.Failure](err)
	return refused || ok && failed.Status == http.StatusUnprocessableEntity
}

// awaitRollbackTarget lets a first deployment that is serving finish its monitor period. Until then,
// a bad change would have nothing to roll back to.
func (d *deployer) awaitRollbackTarget(ctx context.Context, name swarm.StackName) error {
	for {
		var stack status.Stack
		if err := d.client.Get(ctx, "/v1/stacks/"+string(name), nil, &stack); err != nil {
			return err
		}
		rolling := stack.Rollout != nil && stack.Rollout.Phase == string(swarm.PhaseProgressing)
		if stack.Running != "" || !rolling || stack.Replicas.Well < stack.Replicas.Of {
			return nil
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return err
		}
	}
}

func (d *deployer) report(err error) {
	if exit, ok := errors.AsType[*cli.ExitError](err); ok {
		err = exit.Err // nil if the outcome has been printed
	}
	if err != nil {
		fmt.Fprintln(d.app.Stderr, d.app.Paint.Red("error:"), err)
	}
	fmt.Fprintln(d.app.Stderr, "watching for changes; press Ctrl-C to stop")
}

// nextChange follows the rules until the project must be deployed again, and returns the snapshot for
// that. It returns nil if ctx is canceled.
func (d *deployer) nextChange(ctx context.Context, last *snapshot, rules *ruleWatcher) *snapshot {
	flags, reported, rebuild := d.flags, "", false
	flags.name = string(last.Name) // an edit of `name:` must not start a second stack
	for sleep.For(ctx, pollInterval) == nil {
		if rebuild = rules.poll(ctx) || rebuild; !rebuild && !last.stale() {
			continue
		}
		next, err := takeSnapshot(ctx, flags)
		if err == nil && next.partial {
			err = next.collect(last.outline)
		}
		switch {
		case err != nil:
			if err.Error() != reported && ctx.Err() == nil {
				reported = err.Error()
				d.report(err)
			}
		case !rebuild && next.same(last):
			last = next
		case sleep.For(ctx, pollInterval/2) == nil && !next.stale(): // else an editor or git is still writing
			return next
		}
	}
	return nil
}
