package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/machine"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/failure"
)

// upgradeSilence is how long an upgrade may say nothing new: a daemon has two
// minutes to come back, and the cluster may need another leader meanwhile.
const upgradeSilence = 3 * time.Minute

func upgradeCommand(a *cli.App) *cobra.Command {
	var request struct {
		Binary string   `json:"binary,omitempty"`
		Digest string   `json:"digest,omitempty"`
		Nodes  []string `json:"nodes,omitempty"`
		Check  bool     `json:"check,omitempty"`
	}
	var packages string
	var hosts *machine.Cluster
	cmd := &cobra.Command{
		Use: "upgrade [BINARY]", Short: "Perform a rolling upgrade of gitswarm on all nodes", Args: cobra.MaximumNArgs(1),
		Long: "Upgrade gitswarm one node at a time: workers first, then managers, and the leader last. Containers keep\n" +
			"running during the upgrade.\n\n" +
			"With --package, the command first installs the package on every node over SSH. It uses the login that\n" +
			"`gitswarm node add` saved in the node label gitswarm.ssh, or else root at the node's address. Nodes that\n" +
			"run gitswarm from /usr/local are switched to the package.\n\n" +
			"BINARY is the path of the new build. The path must be the same on every node, and only root may have\n" +
			"write access to the file. gitswarm-shim, gitswarm-client and gitswarm-builder in the same directory are\n" +
			"installed with it. If you have already installed the new build with a package manager, omit BINARY. Each\n" +
			"daemon then restarts from its own path.\n\n" +
			"Every node checks the new build first, and the upgrade does not start if any node rejects it. You can\n" +
			"skip releases, but you cannot downgrade.\n\n" +
			"After it upgrades a node, gitswarm waits for that node to be ready before it continues with the next\n" +
			"one. If a node is not ready within two minutes, the upgrade stops, and you can run the same command\n" +
			"again to resume it. The old binary is kept next to the new one as NAME.previous.",
		Example: "  gitswarm cluster upgrade --package dist\n  gitswarm cluster upgrade --check\n  gitswarm cluster upgrade\n" +
			"  gitswarm cluster upgrade /usr/local/bin/gitswarm.new --digest sha256:…",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				request.Binary = args[0]
			}
			if request.Binary != "" && !path.IsAbs(request.Binary) { // a Linux path, even on a Windows client
				return fmt.Errorf("binary %s: path must be absolute, because it is resolved on every node", request.Binary)
			}
			if packages == "" {
				return upgradeAll(cmd.Context(), a, request)
			}
			if request.Binary != "" {
				return errors.New("pass either BINARY or --package, not both")
			}
			if err := hosts.Open(cmd.Context()); err != nil {
				return err
			}
			defer hosts.Close()
			return hosts.Upgrade(cmd.Context(), packages, request.Nodes, request.Check, func(binary string) error {
				request.Binary = binary
				return upgradeAll(cmd.Context(), a, request)
			})
		},
	}
	hosts = machine.NewCluster(a, cmd)
	cmd.Flags().StringVar(&packages, "package", "", "deb, rpm or tar.gz file to install on every node, or the output directory of make packages")
	cmd.Flags().StringVar(&request.Digest, "digest", "", "expected digest of the binary, sha256:…")
	cmd.Flags().StringSliceVar(&request.Nodes, "node", nil, "nodes to upgrade (default: all)")
	cmd.Flags().BoolVar(&request.Check, "check", false, "dry run: only show what would happen")
	return cmd
}

// upgradeAll asks until the upgrade is done: the daemon that answers, and the
// leader, are replaced as well.
func upgradeAll(ctx context.Context, a *cli.App, request any) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	said, heard := make(map[string]bool), time.Now()
	for {
		done := false
		err := client.StreamFrom(ctx, http.MethodPost, "/v1/cluster/upgrade", nil, request, func(data []byte) error {
			var line control.UpgradeLine
			if err := json.Unmarshal(data, &line); err != nil {
				return fmt.Errorf("read progress: %w", err)
			}
			done = line.Done
			if line.Text != "" && !said[line.Text] {
				said[line.Text], heard = true, time.Now()
				fmt.Fprintln(a.Stdout, line.Text)
			}
			return nil
		})
		switch {
		case done || err != nil && (len(said) == 0 || !passing(err)):
			return err
		case time.Since(heard) > upgradeSilence:
			return fmt.Errorf("no upgrade progress for %s: %w (check the nodes with `gitswarm node ls`, then run the command again to resume)",
				upgradeSilence, errors.Join(err, cli.ErrStreamEnded))
		}
		if err := sleep.For(ctx, time.Second/2); err != nil {
			return err
		}
	}
}

// passing reports whether a daemon that is being replaced, or a leader that
// is, may be why something failed.
func passing(err error) bool {
	var failed *failure.Failure
	if errors.As(err, &failed) {
		return failed.Status == http.StatusBadGateway || failed.Status == http.StatusServiceUnavailable || cli.IsTransient(err)
	}
	return errors.Is(err, cli.ErrStreamEnded) || errors.Is(err, cli.ErrUnreachable)
}
