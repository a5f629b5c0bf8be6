// Package cluster implements the commands that create, configure, back up and upgrade a cluster. It
// also implements the commands for git sources, because they share flags with init.
package cluster

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

// Commands returns the top-level commands that create and manage a cluster and its sources.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{initCommand(a), joinCommand(a), clusterCommand(a), sourceCommand(a)}
}
