// Package root assembles the command tree and runs it. It contains no daemon code, so that both
// gitswarm and gitswarm-client can use it; each adds its own local commands.
package root

import (
	"os"

	"github.com/gitswarm/gitswarm/internal/cli/cluster"
	"github.com/gitswarm/gitswarm/internal/cli/env"
	"github.com/gitswarm/gitswarm/internal/cli/names"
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

// Command returns the root command with every subcommand that only needs the control API.
func Command(a *cli.App) *cobra.Command {
	root := &cobra.Command{
		Use:   "gitswarm",
		Short: "Deploy Docker Compose stacks from git to a cluster",
		Long: "gitswarm is a container orchestrator with built-in GitOps. It deploys the Docker Compose files in a git\n" +
			"repository to a cluster of one or more Linux hosts. Each push is deployed as a rolling update, one\n" +
			"replica at a time, with automatic rollback if it fails.",
		Example: "  gitswarm up\n" +
			"  gitswarm init --repo .\n" +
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
	root.PersistentFlags().StringVar(&a.Host, "host", os.Getenv("GITSWARM_HOST"),
		"daemon address: unix:///PATH, ssh://USER@HOST, or https://HOST:2380 with GITSWARM_TOKEN and GITSWARM_CA_PIN (default: GITSWARM_HOST, then "+cli.DefaultHost+")")
	root.PersistentFlags().StringVar(&a.Context, "context", os.Getenv("GITSWARM_CONTEXT"), "name of the context to use (default: GITSWARM_CONTEXT)")
	root.SetOut(a.Stdout)
	root.SetErr(a.Stderr)
	root.SetFlagErrorFunc(flagError)

	nodes, backups := node.Command(a), volume.BackupCommand(a)
	nodes.AddCommand(machine.AddCommand(a), token.JoinCommand(a))
	backups.AddCommand(backuptarget.ClusterKeyCommand(a), backuptarget.Command(a))
	root.AddCommand(cluster.Commands(a)...)
	root.AddCommand(stack.Commands(a)...)
	root.AddCommand(nodes, backups, ui.Command(a), env.Command(a), kv.Command(a), machine.Command(a), token.Command(a),
		volume.Command(a), image.Command(a), network.Command(a), notify.Command(a), preview.Command(a), registry.Command(a),
		route.Command(a), route.CertificateCommand(a), secret.Command(a), contextCommand(a), versionCommand(a), dialStdioCommand(a))
	ApplyConventions(a, root)
	acceptSeparateService(root)
	acceptProjectNames(a, root) // sees the arguments first
	addAliases(a, root)
	setHelp(root)
	return root
}

// ApplyConventions gives all commands the same forms of names and durations, and --env. It can be called
// again after more commands were added.
func ApplyConventions(a *cli.App, root *cobra.Command) {
	names.Install(a, root)
	environment.AddFlags(a, root)
	acceptDaysAndWeeks(root)
}
