package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func canaryCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "canary", Short: "Control canary deployments", Example: "  gitswarm canary promote shop"}
	cmd.AddCommand(promoteCanaryCommand(a))
	return cmd
}

// promoteCommand is completed by release.ExtendPromote. Without --from, it is an alias of `canary promote`.
func promoteCommand(a *cli.App) *cobra.Command {
	cmd := promoteCanaryCommand(a)
	cmd.Use = "promote --from ENV --to ENV STACK | STACK/SERVICE…"
	cmd.Short = "Commit the images that run in one environment to another"
	cmd.Long = "Commit the image digests that are healthy in the environment --from to the files of the environment --to,\n" +
		"or open a pull request. Like `gitswarm release`, this runs git with your credentials."
	cmd.Example = "  gitswarm promote shop --from staging --to production --pull-request"
	return cmd
}

func promoteCanaryCommand(a *cli.App) *cobra.Command {
	var wait cli.WaitFlags
	cmd := &cobra.Command{
		Use:   "promote STACK | STACK/SERVICE…",
		Short: "Promote a canary and continue its rollout",
		Long: "End a canary before its duration has passed, so that the rollout replaces the remaining replicas.\n" +
			"gitswarm keeps comparing error rates while old replicas serve.\n\n" +
			"To reject the canary instead, run `gitswarm rollback STACK`.",
		Example: "  gitswarm canary promote shop\n  gitswarm canary promote shop/web --wait",
		Args:    cobra.MinimumNArgs(1),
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
