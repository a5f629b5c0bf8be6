// Command gitswarm is the daemon and the CLI in one binary. `gitswarm daemon` runs a node's agent
// and, on managers, its manager. Most other commands call a daemon's control API.
//
// This package holds only the commands that need daemon code. The others are in internal/cli, one
// package per command group, and internal/cli/root lists them.
package main

import (
	"context"
	"os"
	"strings"

	"github.com/spf13/cobra"

	_ "github.com/gitswarm/gitswarm/cmd/gitswarm/internal/fastpath" // may execute gitswarm-client instead
	"github.com/gitswarm/gitswarm/daemon"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/policy"
	"github.com/gitswarm/gitswarm/internal/cli/release"
	"github.com/gitswarm/gitswarm/internal/cli/root"
	"github.com/gitswarm/gitswarm/internal/cli/up"
	"github.com/gitswarm/gitswarm/internal/cli/validate"
	"github.com/gitswarm/gitswarm/internal/migrate"
	"github.com/gitswarm/gitswarm/internal/migrate/cutover"
	"github.com/gitswarm/gitswarm/internal/util/build"
)

// version is the release, set by the linker: -X main.version=v1.2.3.
var version string

func main() {
	build.Release = version
	daemon.RunChild() // does not return in a child process of the daemon
	os.Exit(root.Run(rootCommand))
}

// rootCommand returns the whole command tree. cmd/gitswarm-client forwards the commands that are
// added here.
func rootCommand(a *cli.App) *cobra.Command {
	cmd := root.Command(a)
	cmd.AddCommand(up.Command(a, localDaemon), up.DownCommand(a, localDaemon), doctorCommand(a), validate.Command(a),
		release.Command(a), policy.Command(a), leaveCommand(a), daemonCommand(a), migrate.Command(a, runner(a)))
	release.ExtendPromote(a, cmd)
	root.ApplyConventions(a, cmd)
	return cmd
}

// runner carries out commands as if they were typed, against the same cluster.
func runner(a *cli.App) cutover.Run {
	return func(ctx context.Context, args ...string) (string, error) {
		var said, noted strings.Builder
		cmd := rootCommand(&cli.App{Stdin: strings.NewReader(""), Stdout: &said, Stderr: &noted})
		for name, value := range map[string]string{"--host": a.Host, "--context": a.Context} {
			if value != "" {
				args = append([]string{name, value}, args...)
			}
		}
		cmd.SetArgs(args)
		if err := cmd.ExecuteContext(ctx); err != nil {
			return "", &cutover.RunError{Output: noted.String() + said.String(), Err: err}
		}
		return said.String(), nil
	}
}
