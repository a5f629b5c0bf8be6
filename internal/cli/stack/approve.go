package stack

import (
	"context"
	"fmt"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/approval"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func approveCommand(a *cli.App) *cobra.Command {
	var wait cli.WaitFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "approve PLAN",
		Short: "Approve a pending deployment plan",
		Long: "Approve a pending deployment plan. To find the plan's ID, run `gitswarm status`, which lists the pending\n" +
			"plans. To approve all new stacks in a commit, pass the commit instead of PLAN.\n\n" +
			"The command prints every stack and risk of the plan. An ID covers exactly those. If they have changed\n" +
			"since, the command deploys nothing, and prints what has changed and the current ID.\n\n" +
			"Manual approval is required for:\n\n" +
			"  - the first deployment from a source\n" +
			"  - a commit that removes a large part of what is deployed, or detaches a service from its data\n" +
			"  - a rollback, retry or change of variables that detaches a service from its data\n" +
			"  - stacks that a new gitswarm release interprets differently",
		Example: "  gitswarm approve 7f3a9c --dry-run\n  gitswarm approve 7f3a9c --wait",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			description, err := describePlan(cmd.Context(), a, args[0])
			switch {
			case dryRun && err != nil:
				return err
			case dryRun:
				return a.Show(description, func(bool) { writeDescription(a.Stdout, description) })
			}
			writeDescription(a.Stderr, description) // without one, the approval knows the ID or explains why not
			var done control.Done
			if err := a.Post(cmd.Context(), "/v1/approve", map[string]string{"plan": args[0]}, &done); err != nil {
				return err
			}
			if err := a.ShowDone(done); err != nil || !wait.Wait {
				return err
			}
			goal := status.Goal{Change: done.Change, Accepted: done.Rollback, After: done.After}
			for _, stack := range done.Stacks {
				goal.Stacks = append(goal.Stacks, swarm.StackName(stack))
			}
			return cli.AwaitGoal(cmd.Context(), a, goal, wait.Timeout)
		},
	}
	wait.Add(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show the stacks and risks of a commit's plan")
	cmd.MarkFlagsMutuallyExclusive("dry-run", "wait")
	return a.ListFlags(cmd)
}

func describePlan(ctx context.Context, a *cli.App, plan string) (description approval.PlanDescription, err error) {
	err = a.Get(ctx, "/v1/approvals/"+url.PathEscape(plan), nil, &description)
	return description, err
}

func writeDescription(w io.Writer, description approval.PlanDescription) {
	for _, stack := range description.Stacks {
		fmt.Fprintln(w, stack.Text)
		for _, risk := range stack.Risks {
			fmt.Fprintln(w, "  -", risk)
		}
	}
}
