package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func approveCommand(a *cli.App) *cobra.Command {
	var wait cli.WaitFlags
	cmd := &cobra.Command{
		Use:   "approve PLAN",
		Short: "Approve a pending deployment plan",
		Long: "Approve a pending deployment plan. To find the plan's ID, run `gitswarm status`, which lists the pending\n" +
			"plans. To approve all new stacks in a commit, pass the commit instead of PLAN.\n\n" +
			"An ID covers exactly the contents and risks that were shown with it. If they have changed since, the\n" +
			"command deploys nothing, and prints what has changed and the current ID.\n\n" +
			"Manual approval is required for:\n\n" +
			"  - the first deployment from a source\n" +
			"  - a commit that removes a large part of what is deployed, or detaches a service from its data\n" +
			"  - a rollback, retry or change of variables that detaches a service from its data\n" +
			"  - stacks that a new gitswarm release interprets differently",
		Example: "  gitswarm approve 7f3a9c --wait",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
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
	return a.ListFlags(cmd)
}
