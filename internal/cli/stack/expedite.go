package stack

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func expediteCommand(a *cli.App) *cobra.Command {
	var wait cli.WaitFlags
	var reason string
	cmd := &cobra.Command{
		Use:   "expedite STACK --reason TEXT",
		Short: "Deploy a held commit now",
		Long: "Deploy a stack's newest commit without waiting for a deployment window or for the stacks in its\n" +
			"after: list. This includes the changes of earlier held commits, so check `gitswarm plan` first.\n\n" +
			"Builds, policy and approvals still apply, and later commits are held again.",
		Example: "  gitswarm stack expedite shop --reason \"checkout is down\" --wait",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if strings.TrimSpace(reason) == "" {
				return errors.New("a reason is required: add --reason TEXT")
			}
			return cli.ActOnStack(cmd.Context(), a, args[0], "expedite", map[string]any{"reason": reason}, wait)
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "why the commit cannot wait, shown in events")
	wait.Add(cmd)
	return a.ListFlags(cmd)
}
