package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func restartCommand(a *cli.App) *cobra.Command {
	wait := cli.WaitFlags{IgnoreBuilds: true}
	cmd := &cobra.Command{
		Use:   "restart STACK | STACK/SERVICE…",
		Short: "Perform a rolling restart of a stack or services",
		Long: "Perform a rolling restart of a stack or of individual services. gitswarm replaces their tasks with new\n" +
			"ones, as in a rolling update, but reruns a job only if you name it.\n\n" +
			"If another service depends on a restarted service with `depends_on: {NAME: {restart: true}}`, gitswarm\n" +
			"restarts the dependent service afterwards.",
		Example: "  gitswarm restart shop/web\n" +
			"  gitswarm restart shop --wait\n" +
			"  gitswarm restart shop/migrate",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: a.CompleteTargets,
		RunE: func(cmd *cobra.Command, args []string) error {
			stack, services, err := splitTargets(args)
			if err != nil {
				return err
			}
			return cli.ActOnStack(cmd.Context(), a, stack, "restart", map[string]any{"services": orNone(services)}, wait, services...)
		},
	}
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
