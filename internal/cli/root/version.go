package root

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/build"
)

func versionCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "version", Short: "Show the client and daemon versions", Example: "  gitswarm version -o json", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			versions := struct {
				Client control.Version  `json:"client"`
				Daemon *control.Version `json:"daemon,omitempty"`
			}{Client: build.ForCaller(cmd.Context())}
			client, err := a.Client()
			if err != nil {
				if a.Output == "" {
					fmt.Fprintf(a.Stdout, "client  %s\n", VersionLine(versions.Client))
				}
				return err
			}
			var daemon control.Version
			unreachable := client.Get(cmd.Context(), "/v1/version", nil, &daemon)
			if unreachable == nil {
				versions.Daemon = &daemon
			}
			return a.Show(versions, func(bool) {
				fmt.Fprintf(a.Stdout, "client  %s\n", VersionLine(versions.Client))
				if unreachable != nil {
					fmt.Fprintf(a.Stdout, "daemon  %v\n", unreachable)
					return
				}
				fmt.Fprintf(a.Stdout, "daemon  %s api %s\n", VersionLine(daemon), daemon.API)
				if daemon.Level != 0 && daemon.Level < versions.Client.Level {
					fmt.Fprintln(a.Stderr, "this client is newer than the daemon, so some commands may not work;", cli.UpgradeRemedy)
				}
			})
		},
	})
}

// VersionLine formats a version with its commit and Go version.
func VersionLine(v control.Version) string {
	line, commit := build.Describe(v)
	if commit != "" {
		line += " " + commit
	}
	return line + " " + v.Go
}
