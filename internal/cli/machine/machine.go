// Package machine implements `gitswarm machine`, which provisions hosts over SSH and shows the
// local host's cluster membership.
package machine

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

// Command returns the `gitswarm machine` command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "machine", Short: "Provision new nodes over SSH",
		Example: "  gitswarm machine add root@10.0.0.7\n  gitswarm machine show",
	}
	cmd.AddCommand(addCommand(a), showCommand(a))
	return cmd
}

func showCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "show", Short: "Show this host's cluster membership", Example: "  gitswarm machine show -o json", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var place status.Place
			return a.List(cmd, "/v1/machine", &place, func(bool) { fmt.Fprintln(a.Stdout, place.Text) })
		},
	})
}
