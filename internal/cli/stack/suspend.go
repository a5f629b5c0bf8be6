package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func suspendCommand(a *cli.App) *cobra.Command {
	var why string
	cmd := &cobra.Command{
		Use:   "suspend STACK",
		Short: "Pause deployments of a stack",
		Long: "Pause deployments of a stack (a deploy freeze) until you run `gitswarm stack resume`. Its containers keep\n" +
			"running and are still restarted when they exit.",
		Example: "  gitswarm stack suspend shop --reason 'sale on Friday'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.ActOnStack(cmd.Context(), a, args[0], "suspend", map[string]string{"why": why}, cli.WaitFlags{})
		},
	}
	cmd.Flags().StringVar(&why, "reason", "", "reason for the suspension, shown by gitswarm status")
	return a.ListFlags(cmd)
}

func resumeCommand(a *cli.App) *cobra.Command {
	var wait cli.WaitFlags
	cmd := &cobra.Command{
		Use:     "resume STACK",
		Short:   "Resume deployments of a suspended stack",
		Long:    "Resume deployments from git for a stack that was suspended or that was deployed with `gitswarm stack apply`.",
		Example: "  gitswarm stack resume shop --wait",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.ActOnStack(cmd.Context(), a, args[0], "resume", nothing{}, wait)
		},
	}
	wait.Add(cmd)
	return a.ListFlags(cmd)
}
