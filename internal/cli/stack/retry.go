package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func retryCommand(a *cli.App) *cobra.Command {
	var wait cli.WaitFlags
	cmd := &cobra.Command{
		Use:   "retry STACK",
		Short: "Retry a failed deployment",
		Long: "Retry the deployment of a stack's latest revision after it failed. Without this command, gitswarm does\n" +
			"not try again until a commit changes the stack.\n\n" +
			"The retry uses the same image digests as before. To resolve the image tags again, run\n" +
			"`gitswarm restart STACK --pull`.",
		Example: "  gitswarm retry blog --wait",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.ActOnStack(cmd.Context(), a, args[0], "retry", nothing{}, wait)
		},
	}
	wait.Add(cmd)
	return a.ListFlags(cmd)
}

// nothing is the body of a request that says all in its path.
type nothing struct{}
