package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/daemon"
	"github.com/gitswarm/gitswarm/internal/cli"
)

func leaveCommand(a *cli.App) *cobra.Command {
	var flags daemonFlags
	var force bool
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Remove this node from its cluster",
		Long: "Remove this node from its cluster. The node stops its containers and deletes its copy of the cluster\n" +
			"state, but keeps its volumes and backups. Only those of a rehearsal are deleted.\n\n" +
			"If the node has the current data of a volume, or runs a database in a host directory, the command refuses and\n" +
			"names the data. Run `gitswarm node drain` first, or pass --force to take the data out of the cluster.\n\n" +
			"If the node is a manager, demote it to a worker first, so that the remaining managers keep quorum (the\n" +
			"majority that they need to make changes). A manager can leave only if you pass --force.\n\n" +
			"If the daemon is not running, pass --force. The command then also deletes the node's images and caches.\n" +
			"To delete the volumes and backups too, remove the data directory afterwards.",
		Example: "  gitswarm leave\n  systemctl disable --now gitswarm && gitswarm leave --force",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags.config, flags.level = cli.DefaultConfigFile, "error"
			config, err := flags.read(cmd)
			if err != nil {
				return err
			}
			changed := cmd.Flags().Changed
			if a.Host == "" || !changed("host") && (changed("data-dir") || changed("run-dir")) {
				a.Host = "unix://" + config.Socket() // this daemon, whatever context or GITSWARM_HOST is in use
			}
			err = cli.PostAndShow(a, cmd, "/v1/machine/leave", map[string]any{"force": force})
			switch {
			case !errors.Is(err, cli.ErrUnreachable):
				return err
			case !force:
				return errors.New("leave: the daemon is not running; use --force to delete this node's containers and cluster state, and keep its volumes")
			}
			kept, err := daemon.Clear(cmd.Context(), config)
			if err != nil {
				return err
			}
			fmt.Fprintln(a.Stderr, "deleted gitswarm's containers, networks, images and cluster state on this host")
			if len(kept) > 0 {
				fmt.Fprintln(a.Stderr, "kept the data in", strings.Join(kept, " and "))
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&flags.dataDir, "data-dir", daemon.DefaultDataDir, "the daemon's --data-dir")
	f.StringVar(&flags.runDir, "run-dir", daemon.DefaultRunDir, "the daemon's --run-dir")
	f.StringVar(&flags.containerd, "containerd", "", "the daemon's --containerd")
	f.BoolVar(&force, "force", false, "leave even if this node is a manager, has volumes, or the daemon is not running; its volumes and backups stay on the host")
	return cmd
}
