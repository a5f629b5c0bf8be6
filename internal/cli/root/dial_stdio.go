package root

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/sshconn"
)

// dialStdioCommand is what an ssh:// client runs on the server. It ignores the SSH user's contexts,
// which could lead to a different cluster.
func dialStdioCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "dial-stdio [SOCKET]", Short: "Serve the control socket on standard input and output", Hidden: true,
		Example: "  gitswarm dial-stdio", Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			socket := append(args, strings.TrimPrefix(cli.DefaultHost, "unix://"))[0]
			return sshconn.Serve(cmd.Context(), a.Stdin, cli.Raw(a.Stdout), socket)
		},
	}
}
