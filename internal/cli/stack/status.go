package stack

import (
	"context"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func statusCommand(a *cli.App) *cobra.Command {
	var all, watch bool
	var revision string
	var wait cli.WaitFlags
	cmd := &cobra.Command{
		Use:   "status [STACK]",
		Short: "Show the health and sync status of the cluster or a stack",
		Long: "Show the status of the cluster or of one stack. The output lists any problems first, each with a\n" +
			"suggested command, and then the stacks. The RUNTIME column shows the health of a stack's services, and\n" +
			"the SYNC column shows whether the running revision matches the repository.\n\n" +
			"With --wait, the command blocks until builds and rollouts finish, which is useful in CI/CD pipelines.\n" +
			"Exit codes:\n\n" +
			"  0 healthy: rolled out, and every service has all of its replicas\n" +
			"  1 usage error, or the daemon is not reachable\n" +
			"  2 failed to build, failed, rolled back, or permanently down\n" +
			"  3 timed out\n" +
			"  4 refused\n" +
			"  5 superseded by a newer change, or dropped by a force-push\n" +
			"  6 waiting for `gitswarm approve` or `gitswarm stack resume`\n\n" +
			"Without --wait, the exit code is 0 if the daemon responded. However, if the cluster has no leader, the\n" +
			"exit code is 1, and the output shows the last known state, marked as such. It is also 1 on a node whose\n" +
			"manager failed to start.",
		Example: "  gitswarm status\n  gitswarm status shop\n  gitswarm status --watch\n" +
			"  gitswarm status shop --wait --revision $(git rev-parse HEAD)",
		Args: cobra.MaximumNArgs(1),
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		stack := append(args, "")[0]
		switch {
		case revision != "" && !wait.Wait:
			return fmt.Errorf("--revision requires --wait: gitswarm status %s --wait --revision %s", stack, revision)
		case wait.Wait && watch:
			return fmt.Errorf("--wait and --watch are mutually exclusive")
		case wait.Wait:
			err := cli.AwaitGoal(cmd.Context(), a, status.Goal{Stack: swarm.StackName(stack), Revision: revision}, wait.Timeout)
			showRemainingProblems(cmd.Context(), a, stack, err)
			return err
		case watch:
			return cli.Watch(cmd.Context(), a, func() error { return showStatus(cmd.Context(), a, stack, all) })
		}
		return showStatus(cmd.Context(), a, stack, all)
	}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include healthy stacks")
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "refresh the output when something changes")
	cmd.Flags().StringVar(&revision, "revision", "", "with --wait: the commit to wait for; triggers an immediate fetch")
	wait.Add(cmd)
	return a.ListFlags(cmd)
}

func showStatus(ctx context.Context, a *cli.App, stack string, all bool) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	page, err := statusAbout(ctx, client, stack)
	if err != nil {
		return err
	}
	if stack == "" || page.Machine != nil {
		err := a.Show(page, func(wide bool) { writeStatus(a, a.Stdout, page, all || wide) })
		if err == nil && (page.Leaderless != nil || page.Machine != nil && page.Machine.Failed) {
			return &cli.ExitError{Code: status.CodeError}
		}
		return err
	}

	var one status.Stack
	if err := client.Get(ctx, "/v1/stacks/"+url.PathEscape(stack), nil, &one); err != nil {
		return err
	}
	var tasks []status.Task
	if err := client.Get(ctx, "/v1/tasks", url.Values{"target": {stack}}, &tasks); err != nil {
		return err
	}
	shown := struct {
		status.Stack
		Problems []status.Problem `json:"problems,omitempty"`
	}{one, problemsOf(one, page.Problems)}
	return a.Show(shown, func(bool) { writeStack(a, a.Stdout, page, one, tasks) })
}

// statusAbout returns the cluster's status. If a stack is named, it may lack the others.
func statusAbout(ctx context.Context, client *cli.Client, stack string) (page status.Status, err error) {
	if stack != "" {
		if err := client.Get(ctx, "/v1/status", url.Values{"stack": {stack}}, &page); !isUnknownParameter(err, "stack") {
			return page, err
		}
	}
	err = client.Get(ctx, "/v1/status", nil, &page)
	return page, err
}
