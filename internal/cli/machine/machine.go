// Package machine administers the hosts of a cluster over SSH: it installs and upgrades gitswarm, and
// joins new nodes. It leaves tasks and volumes to package node.
package machine

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

// Command returns the hidden machine command. `node add` runs its subcommand show over SSH.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "machine", Short: "Moved to `gitswarm node`", Hidden: true}
	cmd.AddCommand(showCommand(a))
	return cmd
}

// AddCommand returns `node add`.
func AddCommand(a *cli.App) *cobra.Command { return addCommand(a) }

func showCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "show", Short: "Show this host's cluster membership", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var place status.Place
			return a.List(cmd, "/v1/machine", &place, func(bool) { fmt.Fprintln(a.Stdout, place.Text) })
		},
	})
}
