package volume

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

func createCommand(a *cli.App) *cobra.Command {
	var node string
	var opts []string
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create an external volume", Args: cobra.ExactArgs(1),
		Long: "Create a volume that stacks mount with `external: true`. It exists until you run\n" +
			"`gitswarm volume rm NAME`. By default the volume is stored on one node, and the services that mount it\n" +
			"are scheduled there.\n\n" +
			"With --opt, the volume is a network share (NFS, CIFS) or a directory on each node, and its services can\n" +
			"run on any node. The options are the same as driver_opts in a Compose file. Pass - as an option's value\n" +
			"to read it from standard input, which keeps passwords out of the process list.",
		Example: "  gitswarm volume create media --node w2\n" +
			"  gitswarm volume create photos --opt type=nfs --opt o=addr=nas,nfsvers=4 --opt device=:/srv/photos\n" +
			"  gitswarm volume create films --opt type=cifs --opt o=- --opt device=//nas/films < options",
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			options, err := parseOptions(a, opts)
			if err != nil {
				return err
			}
			body := map[string]any{"name": args[0]}
			if node != "" {
				body["node"] = node
			}
			if len(options) > 0 {
				body["driver_opts"] = options
			}
			var done control.Done
			if err := client.Post(cmd.Context(), "/v1/volumes/create", body, &done); err != nil {
				return err
			}
			return a.ShowDone(done)
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "node to create the volume on (default: the node with the fewest replicas)")
	cmd.Flags().StringArrayVar(&opts, "opt", nil, "driver option type=, o= or device=, as in driver_opts; o=- reads the value from standard input")
	return a.ListFlags(cmd)
}

// parseOptions parses NAME=VALUE options. At most one option can have the value "-", which reads it
// from standard input.
func parseOptions(a *cli.App, opts []string) (map[string]string, error) {
	options, stdinOption := map[string]string{}, ""
	for _, opt := range opts {
		name, value, found := strings.Cut(opt, "=")
		if !found {
			return nil, fmt.Errorf("invalid --opt %s: use NAME=VALUE, such as type=nfs", opt)
		}
		if value == "-" {
			if stdinOption != "" {
				return nil, fmt.Errorf("--opt %s: standard input is already used for %s", opt, stdinOption)
			}
			content, err := cli.ReadSecret(a, name)
			if err != nil {
				return nil, err
			}
			stdinOption, value = name, strings.TrimRight(string(content), "\r\n")
		}
		options[name] = value
	}
	return options, nil
}
