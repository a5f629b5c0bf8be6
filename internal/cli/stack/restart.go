package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func restartCommand(a *cli.App) *cobra.Command {
	var pull, noCache bool
	var wait cli.WaitFlags
	cmd := &cobra.Command{
		Use:   "restart STACK | STACK/SERVICE…",
		Short: "Replace containers one by one, or update their images with --pull",
		Long: "Perform a rolling restart of a stack or of individual services. gitswarm replaces their tasks with new\n" +
			"ones, as in a rolling update, but reruns a job only if you name it.\n\n" +
			"If another service depends on a restarted service with `depends_on: {NAME: {restart: true}}`, gitswarm\n" +
			"restarts the dependent service afterwards.\n\n" +
			"The images stay the same, because gitswarm resolves each image tag to a digest once and keeps that digest\n" +
			"until the image reference changes. Use --pull to resolve the tags again, for example after pushing a new\n" +
			":latest image, or --no-cache to run every step of the builds again. With these flags, only the services\n" +
			"whose image changes are restarted.",
		Example: "  gitswarm restart shop/web\n" +
			"  gitswarm restart shop --pull --wait\n" +
			"  gitswarm restart shop/migrate",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			stack, services, err := splitTargets(args)
			if err != nil {
				return err
			}
			body := map[string]any{"services": orNone(services)}
			wait.IgnoreBuilds, wait.Rebuilds = !pull && !noCache, noCache
			if wait.IgnoreBuilds && cmd.Name() == "restart" { // the alias redeploy waits for the whole stack
				return cli.ActOnStack(cmd.Context(), a, stack, "restart", body, wait, services...)
			}
			body["pull"] = pull
			if noCache { // older daemons reject the field
				body["no_cache"] = true
			}
			return cli.ActOnStack(cmd.Context(), a, stack, "redeploy", body, wait)
		},
	}
	cmd.Flags().BoolVar(&pull, "pull", false, "resolve image tags again and pull the latest images")
	cmd.Flags().BoolVar(&noCache, "no-cache", false, "build the images again, without the build cache")
	wait.Add(cmd)
	return a.ListFlags(cmd)
}

// orNone is an empty list for JSON, never null.
func orNone(list []string) []string {
	if list == nil {
		return []string{}
	}
	return list
}
