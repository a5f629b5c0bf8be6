package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/machine"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func nodeRemoveCommand(a *cli.App) *cobra.Command {
	var m maintenance
	cmd := &cobra.Command{
		Use: "rm NODE…", Short: "Drain nodes and permanently remove them from the cluster", Args: cobra.MinimumNArgs(1),
		Long: "Move a node's tasks, volumes and backups elsewhere, demote it if it is a manager, and remove it. The cluster\n" +
			"then stops accepting its certificate. If a replica or a volume cannot move, or if the node has the best copy\n" +
			"of a volume that is unavailable, it is not removed. If the command is interrupted, run it again.\n\n" +
			"The command asks before it drains or demotes a node. Without a terminal, it does so only with --yes. To\n" +
			"remove the manager that you are connected to, it logs in to another manager over SSH.\n\n" +
			"If the node is down, or with --force, nothing is moved. Its volumes stay on its disk, but the cluster loses\n" +
			"them. If a removed node is still running or comes back, it stops its containers as soon as it reaches a\n" +
			"manager.",
		Example: "  gitswarm node rm w2\n  gitswarm node rm --force w3",
		RunE: func(cmd *cobra.Command, args []string) error {
			defer m.Close()
			warnOfTwoManagers(cmd.Context(), a, args)
			var removed []string
			defer func() { m.printNextSteps(removed...) }()
			return cli.ForEach(a, args, func(client *cli.Client, name string) (done control.Done, err error) {
				if m.yes || a.Interactive() {
					done, err = m.remove(cmd.Context(), name)
				} else {
					done, err = m.removeUnconfirmed(cmd.Context(), client, name)
				}
				if err == nil {
					removed = append(removed, name)
				}
				return done, err
			})
		},
	}
	m.addFlags(cmd, machine.NewCluster(a, cmd))
	cmd.Flags().BoolVar(&m.force, "force", false, "remove running nodes without moving their tasks and volumes")
	return a.ListFlags(cmd)
}

// printNextSteps lists what is left to do outside the cluster after nodes were removed.
func (m *maintenance) printNextSteps(removed ...string) {
	if len(removed) == 0 || m.App.Output == "json" || m.App.Output == "yaml" {
		return
	}
	fmt.Fprintf(m.App.Stderr, "→ update any DNS records that point to %s\n"+
		"→ if a context uses a removed manager, run `gitswarm context add NAME --replace --host ADDRESS`\n"+
		"→ to uninstall gitswarm from a removed host, run `apt remove gitswarm` or `dnf remove gitswarm` there, which keeps its data\n",
		strings.Join(removed, ", "))
}

func deleteNode(ctx context.Context, client *cli.Client, name string, force bool) (done control.Done, err error) {
	err = client.Call(ctx, http.MethodDelete, "/v1/nodes/"+url.PathEscape(name), url.Values{"force": {strconv.FormatBool(force)}}, nil, "", &done)
	return done, err
}

// removeUnconfirmed neither drains nor demotes, because scripts rely on the refusal to remove a running node.
func (m *maintenance) removeUnconfirmed(ctx context.Context, client *cli.Client, name string) (control.Done, error) {
	slow := time.AfterFunc(3*time.Second, func() { // the manager cannot tell a live node from one that has just left
		fmt.Fprintf(m.App.Stderr, "waiting to see whether %s is down\n", name)
	})
	defer slow.Stop()
	done, err := deleteNode(ctx, client, name, m.force)
	if failed, ok := errors.AsType[*failure.Failure](err); ok && !m.force && failed.Code == "" && failed.Status >= http.StatusConflict {
		err = fmt.Errorf("%w\nTo drain, demote and remove the node in one step, pass --yes", err)
	}
	return done, err
}

func (m *maintenance) remove(ctx context.Context, name string) (done control.Done, err error) {
	if err := m.Open(ctx); err != nil {
		return done, err
	}
	node, err := m.Node(ctx, name)
	if err != nil {
		return done, err
	}
	if node.Role != swarm.RoleManager && node.Raft == "" && (m.force || isDown(node)) {
		return deleteNode(ctx, m.Client, node.ID, m.force)
	}
	if err := m.confirmRemoval(ctx, node, fmt.Sprintf("Remove %s from the cluster?", node.Hostname)); err != nil {
		return done, err
	}
	return m.retire(ctx, node, "")
}

// confirmRemoval names the data on a node and what will happen to it, and asks.
func (m *maintenance) confirmRemoval(ctx context.Context, node status.Node, question string) error {
	if node.State == string(swarm.NodeUnknown) && !m.force {
		return fmt.Errorf("%s was not removed, because it has not reported to the leader yet and may hold newer data\n"+
			"Run the command again when `gitswarm node ls` shows it as ready or down", node.Hostname)
	}
	volumes, err := m.volumesOn(ctx, node)
	if err != nil {
		return err
	}
	var names []string
	for _, v := range volumes {
		if len(v.Services) > 0 && !m.force && !isDown(node) {
			v.ID += " (its services stop briefly)"
		}
		names = append(names, v.ID)
	}
	if m.force || isDown(node) {
		m.warn(fmt.Sprintf("the cluster loses these volumes on %s, which is %s", node.Hostname, node.State), names)
	} else {
		m.warn("these volumes move off "+node.Hostname, names)
	}
	m.warn("these replicas have data that does not move", node.LeftBehind)
	list, err := m.copiesOn(ctx, node)
	if err != nil {
		return err
	}
	if err := m.checkNeeded(node, list); err != nil {
		return err
	}
	m.warn("the cluster loses these copies on "+node.Hostname, lostCopies(list, m.force || isDown(node)))
	fmt.Fprintf(m.App.Stderr, "%s the cluster loses the logs that are stored on %s\n", m.App.Paint.Yellow("warning:"), node.Hostname)
	return m.confirm(question)
}

// copiesOn returns the copies of volumes that a node has. An older daemon lists none.
func (m *maintenance) copiesOn(ctx context.Context, node status.Node) (list []status.VolumeCopy, err error) {
	err = m.Client.Get(ctx, "/v1/volumes/copies", url.Values{"node": {node.ID}}, &list)
	if failed, ok := errors.AsType[*failure.Failure](err); ok && failed.Status == http.StatusNotFound {
		return nil, nil
	}
	return list, err
}

// checkNeeded refuses to remove a node that has the best copy of a lost volume. A backup moves to another node
// first, but the other copies cannot.
func (m *maintenance) checkNeeded(node status.Node, list []status.VolumeCopy) error {
	var commands []string
	for _, c := range list {
		if c.Needed && c.Kind != "backup" && !m.force {
			commands = append(commands, fmt.Sprintf("gitswarm volume restore %s %s", c.Volume, c.ID))
		}
	}
	if len(commands) == 0 {
		return nil
	}
	return fmt.Errorf("%s was not removed, because it has the newest usable data of volumes that are unavailable. Restore them first:%s\n"+
		"To give that data up, run `gitswarm node rm --force --yes %[1]s`", node.Hostname, indented(commands))
}

// lostCopies names the copies other than live ones and seeds that are lost with a node. Unless the removal is
// abrupt, backups move and standby copies are made again.
func lostCopies(list []status.VolumeCopy, abrupt bool) (names []string) {
	for _, c := range list {
		name := fmt.Sprintf("%s %s (%s)", c.Volume, c.ID, c.Kind)
		switch {
		case c.Kind == "live", c.Kind == "seed", c.Target != "", !abrupt && (c.Kind == "backup" || c.Kind == "standby"):
			continue
		case c.Needed:
			name += ", the newest usable data of a volume that is unavailable"
		case c.Kind == "backup":
			name = c.Volume + ": the backups that are only there"
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// retire takes a node out of the cluster. The node is as the user confirmed it: if it was up then, its
// data has to move. The optional successor is the ID of the node that takes over.
func (m *maintenance) retire(ctx context.Context, node status.Node, successor string) (done control.Done, err error) {
	others, err := m.otherNodes(ctx, node, successor)
	if err != nil {
		return done, err
	}
	managers := slices.DeleteFunc(slices.Clone(others), func(n status.Node) bool { return n.Role != swarm.RoleManager })
	if len(managers) == 0 {
		return done, fmt.Errorf("%s is the only manager that is up; promote another node first, or use `gitswarm node replace`", node.Hostname)
	}
	if m.Serves(node) {
		if err := m.switchManager(ctx, node, managers); err != nil {
			return done, err
		}
	}
	if !m.force && !isDown(node) {
		if err := m.evacuate(ctx, node.ID, others, successor != ""); err != nil {
			return done, err
		}
	}
	if err := m.demote(ctx, node, managers); err != nil {
		return done, err
	}
	err = cli.RetryDuringOutage(ctx, func() (err error) {
		done, err = deleteNode(ctx, m.Client, node.ID, m.force || !isDown(node)) // refused if a dead node has come back
		return err
	})
	return done, err
}

// otherNodes returns the ready nodes except one: the successor first, then by their number of tasks.
func (m *maintenance) otherNodes(ctx context.Context, node status.Node, successor string) ([]status.Node, error) {
	nodes, err := m.Nodes(ctx)
	nodes = slices.DeleteFunc(nodes, func(n status.Node) bool {
		return n.ID == node.ID || n.ID != successor && n.State != string(swarm.NodeReady)
	})
	rank := func(n status.Node) int {
		if n.ID == successor {
			return -1
		}
		return n.Tasks
	}
	slices.SortStableFunc(nodes, func(a, b status.Node) int { return rank(a) - rank(b) })
	return nodes, err
}

// switchManager continues through another manager, because a demoted node no longer serves the API.
func (m *maintenance) switchManager(ctx context.Context, node status.Node, managers []status.Node) (err error) {
	for _, manager := range managers {
		if err = m.UseManager(ctx, manager); err == nil {
			m.Logf(node, "continuing through %s; use that manager from now on", manager.Hostname)
			return nil
		}
	}
	return fmt.Errorf("%s cannot remove itself without SSH access to another manager; run the command on %s instead\n%w",
		node.Hostname, managers[0].Hostname, err)
}

// demote returns once a node has left Raft. If its certificate were revoked earlier, the other managers
// could lose their quorum, or content that only this one has.
func (m *maintenance) demote(ctx context.Context, node status.Node, managers []status.Node) error {
	var refused error
	if node.Role == swarm.RoleManager {
		m.Logf(node, "demoting to worker")
		refused = m.Update(ctx, node, "role", map[string]any{"role": swarm.RoleWorker})
	}
	err := m.Await(ctx, func(attempt context.Context) error {
		nodes, err := m.Nodes(attempt)
		if failed, ok := errors.AsType[*failure.Failure](err); ok && failed.Code == control.CodeWorker || errors.Is(err, cli.ErrUnreachable) {
			// The HTTPS API does not tell which node serves it, and it was this one.
			if refused = m.switchManager(ctx, node, managers); refused != nil {
				return nil
			}
		}
		if err != nil {
			return err
		}
		if refused != nil && slices.ContainsFunc(nodes, func(n status.Node) bool { return n.ID == node.ID && n.Role == swarm.RoleManager }) {
			return nil
		}
		refused = nil // only the response was lost
		if !slices.ContainsFunc(nodes, func(n status.Node) bool { return n.Leader && n.ID != node.ID }) ||
			slices.ContainsFunc(nodes, func(n status.Node) bool { return n.Raft != "" && n.ID == node.ID }) {
			return fmt.Errorf("%s is handing over to the other managers", node.Hostname)
		}
		return nil
	})
	return errors.Join(refused, err)
}
