package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func redeployCommand(a *cli.App) *cobra.Command {
	var pull, noCache bool
	var wait cli.WaitFlags
	cmd := &cobra.Command{
		Use:   "redeploy STACK | STACK/SERVICE…",
		Short: "Redeploy the current revision, optionally pulling newer images",
		Long: "Redeploy the current revision. By default, the images stay the same, because gitswarm resolves each\n" +
			"image tag to a digest once and keeps that digest until the image reference changes. Use --pull to\n" +
			"resolve the tag again, for example after pushing a new :latest image.\n\n" +
			"Use --no-cache to build the images of services with build: again, running every step, even if\n" +
			"nothing has changed.",
		Example:           "  gitswarm redeploy shop/web --pull\n  gitswarm redeploy shop --pull --wait\n  gitswarm redeploy shop/web --no-cache",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: a.CompleteTargets,
		RunE: func(cmd *cobra.Command, args []string) error {
			stack, services, err := splitTargets(args)
			if err != nil {
				return err
			}
			body := map[string]any{"services": orNone(services), "pull": pull}
			if noCache { // older daemons reject the field
				body["no_cache"] = true
			}
			wait.IgnoreBuilds, wait.Rebuilds = !pull && !noCache, noCache
			return cli.ActOnStack(cmd.Context(), a, stack, "redeploy", body, wait)
		},
	}
	cmd.Flags().BoolVar(&pull, "pull", false, "resolve image tags again and pull the latest images")
	cmd.Flags().BoolVar(&noCache, "no-cache", false, "build the images again, without the build cache")
	wait.Add(cmd)
	return a.ListFlags(cmd)
}
