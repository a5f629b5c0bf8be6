package node

import (
	"context"
	"fmt"
	"maps"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/machine"
	"github.com/gitswarm/gitswarm/internal/removal"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func replaceCommand(a *cli.App) *cobra.Command {
	var m maintenance
	var hosts *machine.Provisioner
	cmd := &cobra.Command{
		Use: "replace NODE USER@HOST", Short: "Replace a node with a new host, and move its data there", Args: cobra.ExactArgs(2),
		Long: "Add a host as `gitswarm node add` does, give it the role, labels and volumes of NODE, and then remove NODE\n" +
			"as `gitswarm node rm` does. If the command is interrupted, run it again.\n\n" +
			"If NODE is down, its volumes cannot be moved. The command lists them before it asks for confirmation, and\n" +
			"`gitswarm status` then shows how to recover each from a standby copy or a backup.",
		Example: "  gitswarm node replace w2 root@10.0.0.9",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := m.Open(cmd.Context()); err != nil {
				return err
			}
			defer m.Close()
			return m.replace(cmd.Context(), hosts, args[0], args[1])
		},
	}
	hosts = machine.NewProvisioner(a, cmd)
	m.addFlags(cmd, hosts.Cluster)
	return cmd
}

func (m *maintenance) replace(ctx context.Context, hosts *machine.Provisioner, name, destination string) error {
	old, err := m.Node(ctx, name)
	if err != nil {
		return err
	}
	if err := m.confirmRemoval(ctx, old, fmt.Sprintf("Replace %s with %s?", old.Hostname, destination)); err != nil {
		return err
	}
	successor, err := hosts.Add(ctx, destination, swarm.RoleWorker)
	if err != nil {
		return err
	}
	if successor.ID == old.ID {
		return fmt.Errorf("%s is %s itself; name another host", destination, old.Hostname)
	}
	if err := m.inherit(ctx, old, successor); err != nil {
		return err
	}
	done, err := m.retire(ctx, old, successor.ID)
	if err != nil {
		return err
	}
	fmt.Fprintln(m.App.Stdout, done.Text)
	if err := m.AwaitReady(ctx, successor.ID); err != nil {
		return err
	}
	fmt.Fprintf(m.App.Stdout, "%s has replaced %s\n", successor.Hostname, old.Hostname)
	m.printNextSteps(old.Hostname)
	return nil
}

// inherit gives a successor the labels and the role of the old node.
func (m *maintenance) inherit(ctx context.Context, old, successor status.Node) error {
	labels := maps.Clone(old.Labels)
	delete(labels, machine.LoginLabel)
	delete(labels, rebootLabel)
	delete(labels, removal.Label)
	if len(labels) > 0 {
		if err := m.Update(ctx, successor, "labels", map[string]any{"set": labels}); err != nil {
			return err
		}
	}
	if successor.Role == swarm.RoleWorker {
		if err := m.AwaitReady(ctx, successor.ID); err != nil {
			return err
		}
	}
	if old.Role != swarm.RoleManager {
		return nil
	}
	m.Logf(successor, "promoting to manager")
	if err := m.Update(ctx, successor, "role", map[string]any{"role": swarm.RoleManager}); err != nil || isDown(old) {
		return err // do not wait while the dead manager, which may have the same address, still counts
	}
	return m.AwaitReady(ctx, successor.ID)
}
