// Package root assembles the command tree and runs it. It contains no daemon code, so that both
// gitswarm and gitswarm-client can use it; each adds its own local commands.
package root

import (
	"fmt"
	"os"

	"github.com/gitswarm/gitswarm/internal/cli/cluster"
	"github.com/gitswarm/gitswarm/internal/cli/env"
	"github.com/gitswarm/gitswarm/internal/cli/node"
	"github.com/gitswarm/gitswarm/internal/cli/registry"
	"github.com/gitswarm/gitswarm/internal/cli/route"
	"github.com/gitswarm/gitswarm/internal/cli/secret"
	"github.com/gitswarm/gitswarm/internal/cli/stack"
	"github.com/gitswarm/gitswarm/internal/cli/token"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/backuptarget"
	"github.com/gitswarm/gitswarm/internal/cli/environment"
	"github.com/gitswarm/gitswarm/internal/cli/image"
	"github.com/gitswarm/gitswarm/internal/cli/kv"
	"github.com/gitswarm/gitswarm/internal/cli/machine"
	"github.com/gitswarm/gitswarm/internal/cli/network"
	"github.com/gitswarm/gitswarm/internal/cli/notify"
	"github.com/gitswarm/gitswarm/internal/cli/preview"
	"github.com/gitswarm/gitswarm/internal/cli/ui"
	"github.com/gitswarm/gitswarm/internal/cli/volume"
	"github.com/gitswarm/gitswarm/internal/util/build"
)

// The groups of the help page.
const (
	GroupStart   = "start"
	GroupDaily   = "daily"
	GroupOperate = "operate"
	GroupMachine = "machine"
)

// Command returns the root command with every subcommand that only needs the control API.
func Command(a *cli.App) *cobra.Command {
	root := &cobra.Command{
		Use:   "gitswarm",
		Short: "Deploy Docker Compose stacks from git to a cluster",
		Long: "gitswarm is a container orchestrator with built-in GitOps. It deploys the Docker Compose files in a git\n" +
			"repository to a cluster of one or more Linux hosts. Each push is deployed as a rolling update, one\n" +
			"replica at a time, with automatic rollback if it fails.\n\n" +
			"To get started, with the daemon running:\n\n" +
			"  1. Check this host:                 gitswarm doctor\n" +
			"  2. Create a cluster from your repo: gitswarm init --repo URL\n" +
			"  3. Approve the first deployment:    gitswarm approve PLAN --wait",
		Example: "  gitswarm init --repo https://example.com/team/stacks.git\n" +
			"  gitswarm status\n" +
			"  gitswarm logs -f shop/web",
		Version: VersionLine(build.Version()),

		SilenceErrors: true, SilenceUsage: true,
		PersistentPreRun: func(cmd *cobra.Command, _ []string) {
			if cmd.Flags().Changed("context") && !cmd.Flags().Changed("host") {
				a.Host = "" // a flag counts before GITSWARM_HOST
			}
		},
	}
	root.AddGroup(
		&cobra.Group{ID: GroupStart, Title: "Getting started:"},
		&cobra.Group{ID: GroupDaily, Title: "Everyday commands:"},
		&cobra.Group{ID: GroupOperate, Title: "Operate:"},
		&cobra.Group{ID: GroupMachine, Title: "Nodes, clusters and repositories:"},
	)
	root.PersistentFlags().StringVar(&a.Host, "host", os.Getenv("GITSWARM_HOST"),
		"daemon address: unix:///PATH, ssh://USER@HOST, or https://HOST:2380 with GITSWARM_TOKEN and GITSWARM_CA_PIN (default: GITSWARM_HOST, then "+cli.DefaultHost+")")
	root.PersistentFlags().StringVar(&a.Context, "context", os.Getenv("GITSWARM_CONTEXT"), "name of the context to use (default: GITSWARM_CONTEXT)")
	root.SetOut(a.Stdout)
	root.SetErr(a.Stderr)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return fmt.Errorf("%w (see `%s --help`)", err, cmd.CommandPath())
	})

	Add(root, GroupStart, cluster.StartCommands(a)...)
	Add(root, GroupStart, stack.StartCommands(a)...)
	Add(root, GroupDaily, stack.InspectCommands(a)...)
	Add(root, GroupDaily, ui.Command(a))
	Add(root, GroupOperate, env.Command(a), kv.Command(a))
	Add(root, GroupOperate, stack.OperateCommands(a)...)
	Add(root, GroupMachine, cluster.Commands(a)...)
	Add(root, GroupMachine, dialStdioCommand(a))
	Add(root, GroupMachine, machine.Command(a), token.Command(a), node.Command(a), volume.Command(a), image.Command(a),
		network.Command(a), notify.Command(a), preview.Command(a), registry.Command(a), backuptarget.Command(a), route.Command(a),
		route.CertificateCommand(a), secret.Command(a), contextCommand(a), versionCommand(a))
	environment.AddFlags(a, root)
	acceptSeparateService(root)
	acceptProjectNames(a, root) // sees the arguments first
	return root
}

// Add adds commands to root, under a group of the help page.
func Add(root *cobra.Command, group string, commands ...*cobra.Command) {
	for _, command := range commands {
		command.GroupID = group
		root.AddCommand(command)
	}
}
