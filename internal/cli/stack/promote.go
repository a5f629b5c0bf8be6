package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func promoteCommand(a *cli.App) *cobra.Command {
	var wait cli.WaitFlags
	cmd := &cobra.Command{
		Use:   "promote STACK | STACK/SERVICE…",
		Short: "Promote a canary and continue its rollout",
		Long: "With --from and --to, commit the image digests that are healthy in one environment to the files of\n" +
			"another, or open a pull request. Like `gitswarm release`, this runs git with your credentials.\n\n" +
			"Without them, the command promotes a canary.\n" +
			"End a canary before its duration has passed, so that the rollout replaces the remaining replicas.\n" +
			"gitswarm keeps comparing error rates while old replicas serve.\n\n" +
			"To reject the canary instead, run `gitswarm rollback STACK`. To make a node a manager, run\n" +
			"`gitswarm node promote`.",
		Example:           "  gitswarm promote shop\n  gitswarm promote shop/web --wait",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: a.CompleteTargets,
		RunE: func(cmd *cobra.Command, args []string) error {
			stack, services, err := splitTargets(args)
			if err != nil {
				return err
			}
			return cli.ActOnStack(cmd.Context(), a, stack, "promote", map[string]any{"services": orNone(services)}, wait)
		},
	}
	wait.Add(cmd)
	return a.ListFlags(cmd)
}
