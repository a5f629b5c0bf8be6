package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func rebalanceCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "rebalance [STACK]", Short: "Move replicas to less loaded nodes, one at a time", Args: cobra.MaximumNArgs(1),
		Long: "Move replicas to less loaded nodes, one at a time, as in a rolling update. Use this after a node joins\n" +
			"or recovers. If a stack is rolling out or suspended, it is rebalanced once the rollout ends or the\n" +
			"stack is resumed. Replicas with volumes are not moved: the command prints the `gitswarm volume move`\n" +
			"commands that would spread them.\n\n" +
			"Stateless replicas that share a node separate without this command. To also even out the load\n" +
			"automatically, set `x-gitswarm: {rebalance: auto}` on the service.",
		Example: "  gitswarm stack rebalance\n  gitswarm stack rebalance shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.PostAndShow(a, cmd, "/v1/rebalance", map[string]any{"stack": append(args, "")[0]})
		},
	})
}
