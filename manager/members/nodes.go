// Package members manages cluster membership and node roles. It implements the operator's node
// commands: drain, promote, demote, label and remove. On the leader, it keeps the Raft voters in
// sync with the nodes that have the manager role. It does not admit new nodes; package admission
// does.
package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Nodes applies operators' changes to the nodes of a cluster.
type Nodes struct {
	store    *store.Store
	labeling sync.Mutex // serializes the read-modify-write of node labels
}

// NewNodes returns a Nodes backed by the given store.
func NewNodes(state *store.Store) *Nodes { return &Nodes{store: state} }

func (n *Nodes) propose(ctx context.Context, command store.Command) error {
	_, err := n.store.Propose(ctx, command)
	return err
}

// operator returns the user name to record in the log, or a placeholder if the user is unknown.
func operator(by string) string { return cmp.Or(by, "an operator") }

var errNoNode = errors.New("node not found; see `gitswarm node ls`")

// node returns the node with the given ID.
func (n *Nodes) node(id swarm.NodeID) (swarm.Node, error) {
	node, known := n.store.View().Node(id)
	if !known {
		return swarm.Node{}, errNoNode
	}
	return node, nil
}

// SetAvailability sets whether a node accepts new tasks (active), only keeps its current tasks
// (paused), or has its tasks moved to other nodes (drained).
func (n *Nodes) SetAvailability(ctx context.Context, id swarm.NodeID, availability swarm.Availability, by string) error {
	node, err := n.node(id)
	if err != nil {
		return fmt.Errorf("set node %s to %s: %w", id, availability, err)
	}
	if node.Availability == availability && !node.KeepsVolumes {
		return nil
	}
	return n.propose(ctx, store.Command{By: operator(by), PutNode: &swarm.Node{ID: id, Availability: availability}})
}

// SetRole promotes a node to manager or demotes it to worker. It returns once the change is
// committed; the node switches roles asynchronously.
func (n *Nodes) SetRole(ctx context.Context, id swarm.NodeID, role, by string) error {
	node, err := n.node(id)
	if err == nil && node.Role != role {
		err = n.checkRole(node, role)
	}
	if err != nil {
		return fmt.Errorf("change role of node %s to %s: %w", id, role, err)
	}
	if node.Role == role {
		return nil
	}
	return n.propose(ctx, store.Command{By: operator(by), PutNode: &swarm.Node{ID: id, Role: role}})
}

func (n *Nodes) checkRole(node swarm.Node, role string) error {
	if role == swarm.RoleManager {
		if node.State != swarm.NodeReady {
			return fmt.Errorf("the node is %s: start its daemon first", node.State)
		}
		if node.Description.Address == "" {
			return errors.New("the node has no address that other managers can use: start its daemon with --advertise")
		}
		return nil
	}
	return checkDemote(node.ID, n.store.View().Nodes(), n.store.Members())
}

// checkDemote returns an error if demoting the node would leave the cluster without a manager or
// without a quorum.
func checkDemote(id swarm.NodeID, nodes []swarm.Node, members []store.Member) error {
	remaining, reachable := 0, 0
	role := make(map[swarm.NodeID]string)
	for _, node := range nodes {
		role[node.ID] = node.Role
	}
	for _, member := range members {
		if member.Node == id || !member.Voter || role[member.Node] != swarm.RoleManager {
			continue
		}
		remaining++
		if member.Reachable {
			reachable++
		}
	}
	switch quorum := remaining/2 + 1; {
	case remaining == 0:
		return errors.New("cannot demote the last manager: promote another node first")
	case reachable < quorum:
		return fmt.Errorf("%d managers would remain, of which %d are reachable, but a quorum needs %d: bring the others back first", remaining, reachable, quorum)
	}
	return nil
}

// Label sets and removes labels on a node.
func (n *Nodes) Label(ctx context.Context, id swarm.NodeID, set map[string]string, remove []string, by string) error {
	n.labeling.Lock()
	defer n.labeling.Unlock()

	node, err := n.node(id)
	if err != nil {
		return fmt.Errorf("label node %s: %w", id, err)
	}
	labels := maps.Clone(node.Labels)
	if labels == nil {
		labels = make(map[string]string)
	}
	maps.Copy(labels, set)
	maps.DeleteFunc(labels, func(name, _ string) bool { return slices.Contains(remove, name) })
	if maps.Equal(labels, node.Labels) {
		return nil
	}
	return n.propose(ctx, store.Command{By: operator(by), PutNode: &swarm.Node{ID: id, Labels: labels}})
}

// RemoveNode deletes a node and its tasks from the cluster, which invalidates its certificate. With
// force, a worker is removed even if it is not down.
func (n *Nodes) RemoveNode(ctx context.Context, id swarm.NodeID, force bool, by string) error {
	node, err := n.node(id)
	if !force && err == nil && node.Role != swarm.RoleManager {
		node, err = n.awaitDown(ctx, id)
	}
	switch {
	case err != nil:
	case node.Role == swarm.RoleManager:
		err = errors.New("the node is a manager: run `gitswarm node demote` first")
	case node.State != swarm.NodeDown && !force:
		err = fmt.Errorf("the node is %s, %w: run `gitswarm leave` on it, or use --force", node.State, control.ErrNodeIsUp)
	}
	if err != nil {
		return fmt.Errorf("remove node %s: %w", id, err)
	}
	return n.propose(ctx, store.Command{By: by, RemoveNode: &id})
}

// awaitDown waits until a node that has just left the cluster is marked down. That takes about
// three heartbeat intervals, or twice as long if the node joined only recently.
func (n *Nodes) awaitDown(ctx context.Context, id swarm.NodeID) (swarm.Node, error) {
	const step, heartbeats = 100 * time.Millisecond, 9
	cluster, _ := n.store.View().Cluster()
	timeout := heartbeats * cluster.Settings.Defaulted().Heartbeat
	for waited := time.Duration(0); ; waited += step {
		node, err := n.node(id)
		if err != nil || node.State == swarm.NodeDown || waited > timeout {
			return node, err
		}
		if err := sleep.For(ctx, step); err != nil {
			return node, err
		}
	}
}
