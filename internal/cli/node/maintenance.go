package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli/machine"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// maintenance holds what reboot, replace and rm share. They read their progress from the cluster, so each
// can be interrupted and run again.
type maintenance struct {
	*machine.Cluster
	yes, force bool
}

func (m *maintenance) addFlags(cmd *cobra.Command, cluster *machine.Cluster) {
	m.Cluster = cluster
	cmd.Flags().BoolVarP(&m.yes, "yes", "y", false, "do not prompt for confirmation")
	cmd.Flags().DurationVar(&m.Timeout, "timeout", m.Timeout, "maximum time to wait for each step")
}

func isDown(node status.Node) bool    { return node.State == string(swarm.NodeDown) }
func isDrained(node status.Node) bool { return node.Availability == string(swarm.NodeDrained) }

func indented(lines []string) string { return "\n  " + strings.Join(lines, "\n  ") }

func (m *maintenance) warn(text string, items []string) {
	if len(items) > 0 {
		fmt.Fprintf(m.App.Stderr, "%s %s:%s\n", m.App.Paint.Yellow("warning:"), text, indented(items))
	}
}

func (m *maintenance) confirm(question string) error {
	switch {
	case m.yes:
	case !m.App.Interactive():
		return errors.New("there is no terminal to ask for confirmation; pass --yes")
	case !m.App.Confirm(question):
		return errors.New("nothing was changed")
	}
	return nil
}

// healthyStacks returns the stacks that have all their replicas.
func (m *maintenance) healthyStacks(ctx context.Context) (names []string, err error) {
	var page status.Status
	err = m.Client.Get(ctx, "/v1/status", nil, &page)
	for _, stack := range page.Stacks {
		if stack.Runtime == status.RuntimeHealthy {
			names = append(names, stack.Name)
		}
	}
	return names, err
}

// awaitHealthy waits until the named stacks are healthy again, so that it is safe to proceed to the next node.
func (m *maintenance) awaitHealthy(ctx context.Context, names []string) error {
	return m.Await(ctx, func(ctx context.Context) error {
		var page status.Status
		err := m.Client.Get(ctx, "/v1/status", nil, &page)
		for _, stack := range page.Stacks {
			if slices.Contains(names, stack.Name) && stack.Runtime != status.RuntimeHealthy && stack.Runtime != status.RuntimeStopped {
				return fmt.Errorf("%s is %s; see `gitswarm status %[1]s`", stack.Name, stack.Runtime)
			}
		}
		return err
	})
}

// awaitDrained waits until only the immovable replicas, from Node.MustStop, may still run on a node.
func (m *maintenance) awaitDrained(ctx context.Context, node status.Node, immovable []string) error {
	return m.Await(ctx, func(ctx context.Context) error {
		now, err := m.Node(ctx, node.ID)
		if err != nil {
			return err
		}
		tasks, err := tasksOn(ctx, m.App, []string{node.ID}, false)
		if err != nil {
			return err
		}
		return drainBlocker(now, tasks, immovable)
	})
}

// drainBlocker returns what a drained node is still needed for, or nil.
func drainBlocker(node status.Node, tasks []status.Task, immovable []string) error {
	if len(node.Waits) > 0 {
		return errors.New(node.Waits[0])
	}
	if node.FloatingIP != nil && node.FloatingIP.Busy {
		return fmt.Errorf("%s still serves connections to the floating IP", node.Hostname)
	}
	for _, task := range tasks {
		replica := swarm.SlotName(task.Service, task.Slot)
		stays := slices.ContainsFunc(immovable, func(entry string) bool { return strings.HasPrefix(entry, replica+":") })
		if !stays && task.Started != nil && task.Exit == nil && node.Tasks > 0 && !isDown(node) {
			return fmt.Errorf("%s still runs on %s", replica, node.Hostname)
		}
	}
	return nil
}
