package stack

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func applyCommand(a *cli.App) *cobra.Command {
	var source, stack, environment, reason, approve string
	var fromDocker bool
	var wait cli.WaitFlags
	cmd := &cobra.Command{
		Use:   "apply PATH --reason TEXT",
		Short: "Deploy local Compose files without a commit, when git is unavailable",
		Long: "Deploy the stacks in a local directory or Compose file without a commit. Use this for a hotfix when the\n" +
			"repository is unavailable. The stacks are validated, rolled out and rolled back like any commit. PATH is\n" +
			"interpreted as in `gitswarm validate`.\n\n" +
			"So that the repository does not overwrite your change, gitswarm then suspends deployments from git for\n" +
			"these stacks. Deployments resume when the repository has the same content, or when you run\n" +
			"`gitswarm stack resume`.\n\n" +
			"The exit code is 4 if a stack is rejected and 6 if the change needs approval. In both cases nothing is\n" +
			"changed.",
		Example: "  gitswarm stack apply shop --reason 'git is down, the certificate expires today' --wait\n  gitswarm stack apply shop/compose.yaml --reason 'hot fix'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if reason == "" {
				return errors.New("apply: --reason TEXT is required, because the change is not recorded in git")
			}
			archive, relPath, err := packStacks(cmd.Context(), a, source, args[0], worktree.LocalData)
			if err != nil {
				return err
			}
			query := url.Values{"reason": {reason}, "path": {relPath}}
			for name, value := range map[string]string{"source": source, "stack": stack, "environment": environment, "approve": approve} {
				if value != "" {
					query.Set(name, value)
				}
			}
			if fromDocker {
				query.Set("from-docker", "true")
			}
			return apply(cmd.Context(), a, query, &archive.Buffer, wait)
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason for the change, shown in status, history and events")
	cmd.Flags().StringVar(&source, "source", "", "source that the stacks belong to (default: the only source)")
	cmd.Flags().StringVar(&stack, "stack", "", "stack to apply (default: all stacks at PATH)")
	cmd.Flags().StringVar(&environment, "environment", "", "environment in gitswarm.yaml (default: the source's environment)")
	cmd.Flags().StringVar(&approve, "approve", "", "ID of the plan to approve, as printed by a previous attempt")
	cmd.Flags().BoolVar(&fromDocker, "from-docker", false, "take over the stack's published ports from Docker once the replicas are healthy, as gitswarm import move does")
	wait.Add(cmd)
	return a.ListFlags(cmd)
}

// packStacks archives the whole repository that contains the given path, because a stack can refer
// to any file in it. If there is no repository, or it is too large, packStacks archives only the
// path's directory. It also returns the path relative to the archive root.
func packStacks(ctx context.Context, a *cli.App, source, name string, omit worktree.Filter) (archive *worktree.Archive, relPath string, err error) {
	root, relPath, err := worktree.Find(name)
	if err != nil {
		return nil, "", err
	}
	dir := filepath.Join(root, filepath.FromSlash(relPath))
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		dir = filepath.Dir(dir)
	}
	if _, err := os.Stat(filepath.Join(root, ".git")); err == nil {
		if archive, err = worktree.Pack(root, root, omit, nil); !errors.Is(err, worktree.ErrTooLarge) {
			return archive, relPath, err
		}
	}
	archive, err = packUpload(ctx, a, source, dir, root, omit)
	return archive, relPath, err
}

func apply(ctx context.Context, a *cli.App, query url.Values, archive *bytes.Buffer, wait cli.WaitFlags) error {
	var done control.Done
	err := a.Call(ctx, http.MethodPost, "/v1/apply", query, archive, "application/x-tar", &done)
	if failed, ok := errors.AsType[*failure.Failure](err); ok {
		codes := map[string]int{control.CodeNotApplied: status.CodeRefused, control.CodeNotApproved: status.CodeHeld}
		if code, known := codes[failed.Code]; known {
			return &cli.ExitError{Code: code, Err: err}
		}
	}
	if err != nil {
		return err
	}
	if err := a.ShowDone(done); err != nil || !wait.Wait {
		return err
	}
	goal := status.Goal{Change: done.Change, Accepted: true}
	for _, name := range done.Stacks {
		goal.Stacks = append(goal.Stacks, swarm.StackName(name))
	}
	return cli.AwaitGoal(ctx, a, goal, wait.Timeout)
}
