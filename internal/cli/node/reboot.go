package node

import (
	"context"
	_ "embed"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/machine"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// rebootLabel holds a node's former availability while it is drained for a reboot.
	rebootLabel = "gitswarm.reboot"
	// rebootMarker is created before the label is set, and disappears with the reboot.
	rebootMarker = "/run/gitswarm-reboot"
)

//go:embed finish_reboot.sh
var finishRebootScript string

var availabilityVerbs = map[string]string{
	string(swarm.NodeActive): "activate", string(swarm.NodePaused): "pause", string(swarm.NodeDrained): "drain --keep-volumes",
}

func rebootCommand(a *cli.App) *cobra.Command {
	var m maintenance
	cmd := &cobra.Command{
		Use: "reboot NODE", Short: "Drain a node, reboot it and put it back into service", Args: cobra.ExactArgs(1),
		Long: "Drain a node, reboot it over SSH, restore its availability, and wait until the stacks are healthy again.\n" +
			"Volumes stay on the node, so the replicas that use them are down during the reboot.\n\n" +
			"If you run the command on the node itself, the node restores its availability after it has booted. If the\n" +
			"command is interrupted, run it again: it does not reboot the node twice.",
		Example: "  gitswarm node reboot w2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := m.Open(cmd.Context()); err != nil {
				return err
			}
			defer m.Close()
			node, err := m.Node(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return m.reboot(cmd.Context(), node)
		},
	}
	m.addFlags(cmd, machine.NewCluster(a, cmd))
	cmd.Flags().BoolVar(&m.force, "force", false, "reboot a manager even if the cluster has no quorum without it")
	return cmd
}

func (m *maintenance) reboot(ctx context.Context, node status.Node) error {
	former := node.Labels[rebootLabel]
	resumed := availabilityVerbs[former] != "" && isDrained(node)
	if !resumed {
		former = node.Availability
		if err := m.checkQuorum(ctx, node.ID); err != nil {
			return err
		}
	}
	healthy, err := m.healthyStacks(ctx)
	if err != nil {
		return err
	}
	host, err := m.Login(ctx, node)
	if err != nil {
		return err
	}
	pending, err := rebootPending(ctx, host)
	if err != nil {
		return err
	}
	if pending || !resumed {
		if err := m.drainForReboot(ctx, node, host, former); err != nil {
			return err
		}
		if err := m.restartHost(ctx, node, host, former); err != nil || host.Local() {
			return err
		}
	}
	if err := m.returnToService(ctx, node, host, former); err != nil {
		return err
	}
	if former == string(swarm.NodeActive) { // otherwise, the replicas that it stopped cannot return
		if err := m.awaitHealthy(ctx, healthy); err != nil {
			return err
		}
	}
	fmt.Fprintf(m.App.Stdout, "%s has rebooted and is %s\n", node.Hostname, former)
	return nil
}

func rebootPending(ctx context.Context, host *machine.Host) (bool, error) {
	text, err := host.Quiet().Run(ctx, "[ ! -e "+rebootMarker+" ] || echo pending")
	return text != "", err
}

// checkQuorum returns an error if the managers cannot spare a node.
func (m *maintenance) checkQuorum(ctx context.Context, id string) error {
	node, err := m.Node(ctx, id)
	if err != nil || m.force || node.Role != swarm.RoleManager || isDown(node) {
		return err
	}
	var page status.Status
	if err := m.Client.Get(ctx, "/v1/status", nil, &page); err != nil {
		return err
	}
	if left := page.Managers.Well - 1; left <= page.Managers.Of/2 {
		return fmt.Errorf("rebooting %s would break the quorum: %d of %d managers would be up\n"+
			"Containers on other nodes would keep running, but nothing could be deployed or rescheduled. To accept that, pass --force",
			node.Hostname, max(left, 0), page.Managers.Of)
	}
	return nil
}

func (m *maintenance) drainForReboot(ctx context.Context, node status.Node, host *machine.Host, former string) error {
	keep := url.Values{"keepVolumes": {"true"}}
	if _, err := confirmDrain(ctx, m.App, []string{node.Hostname}, keep, m.yes); err != nil {
		return err
	}
	var plan status.Node
	if err := m.Client.Get(ctx, "/v1/nodes/"+node.ID, keep, &plan); err != nil {
		return err
	}
	if _, err := host.Run(ctx, "touch "+rebootMarker); err != nil {
		return err
	}
	if err := m.Update(ctx, node, "labels", map[string]any{"set": map[string]string{rebootLabel: former}}); err != nil {
		return err
	}
	m.Logf(node, "draining")
	if err := m.Update(ctx, node, "availability", map[string]any{"availability": swarm.NodeDrained, "keepVolumes": true}); err != nil {
		return err
	}
	return m.awaitDrained(ctx, node, plan.MustStop)
}

func (m *maintenance) restartHost(ctx context.Context, node status.Node, host *machine.Host, former string) error {
	if err := m.checkQuorum(ctx, node.ID); err != nil { // another manager may have failed during the drain
		return err
	}
	if host.Local() {
		if _, err := host.Run(ctx, fmt.Sprintf("set -- %q %q\n%s", node.ID, availabilityVerbs[former], finishRebootScript)); err != nil {
			return err
		}
		m.Logf(node, "this is the local host; it will be %s again once it has booted", former)
	}
	m.Logf(node, "rebooting")
	// The delay lets the command return before the connection closes.
	_, err := host.Run(ctx, "systemd-run --quiet --on-active=2 --timer-property=AccuracySec=100ms systemctl reboot")
	return err
}

func (m *maintenance) returnToService(ctx context.Context, node status.Node, host *machine.Host, former string) error {
	err := m.Await(ctx, func(ctx context.Context) error {
		if pending, err := rebootPending(ctx, host); pending || err != nil {
			return fmt.Errorf("%s has not booted yet", node.Hostname)
		}
		place, err := host.Quiet().Membership(ctx)
		if place.Membership == "locked" {
			return fmt.Errorf("%s is locked; run `gitswarm cluster unlock` on it", node.Hostname)
		}
		return err
	})
	if err == nil {
		err = m.AwaitReady(ctx, node.ID)
	}
	if err == nil && former != string(swarm.NodeDrained) {
		err = m.Update(ctx, node, "availability", map[string]any{"availability": former})
	}
	if err != nil {
		return err
	}
	return m.Update(ctx, node, "labels", map[string]any{"remove": []string{rebootLabel}})
}
