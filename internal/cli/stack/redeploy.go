package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func redeployCommand(a *cli.App) *cobra.Command {
	var pull bool
	var wait cli.WaitFlags
	cmd := &cobra.Command{
		Use:   "redeploy STACK | STACK/SERVICE…",
		Short: "Redeploy the current revision, optionally pulling newer images",
		Long: "Redeploy the current revision. By default, the images stay the same, because gitswarm resolves each\n" +
			"image tag to a digest once and keeps that digest until the image reference changes. Use --pull to\n" +
			"resolve the tag again, for example after pushing a new :latest image.",
		Example:           "  gitswarm redeploy shop/web --pull\n  gitswarm redeploy shop --pull --wait",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: a.CompleteTargets,
		RunE: func(cmd *cobra.Command, args []string) error {
			stack, services, err := splitTargets(args)
			if err != nil {
				return err
			}
			wait.IgnoreBuilds = !pull
			return cli.ActOnStack(cmd.Context(), a, stack, "redeploy", map[string]any{"services": orNone(services), "pull": pull}, wait)
		},
	}
	cmd.Flags().BoolVar(&pull, "pull", false, "resolve image tags again and pull the latest images")
	wait.Add(cmd)
	return a.ListFlags(cmd)
}
