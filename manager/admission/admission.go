// Package admission lets machines into a cluster, judges who connects, and renews the
// certificates of nodes. It changes no roles and removes nobody: operators do.
package admission

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ErrNoCluster is wrapped by what fails before the cluster was founded.
var ErrNoCluster = errors.New("the cluster has no CA yet: its first manager is still starting; try again in a moment")

// errKept is of a demoted manager that has not been let go of: its certificate
// stays a manager's until then.
var errKept = errors.New("the node is still a Raft member: try again once the managers have removed it")

// Control admits machines and nodes. Every manager has one, whether it leads or not.
type Control struct {
	Store *store.Store // required
	Log   *slog.Logger // required
}

// cluster returns the cluster as it is now: tokens that were rotated a moment
// ago let nobody in.
func (c Control) cluster(ctx context.Context) (*store.View, swarm.Cluster, error) {
	if err := c.Store.Confirm(ctx); err != nil {
		return nil, swarm.Cluster{}, fmt.Errorf("confirm state with the other managers: %w", err)
	}
	view := c.Store.View()
	cluster, known := view.Cluster()
	if !known {
		return nil, swarm.Cluster{}, ErrNoCluster
	}
	return view, cluster, nil
}

// Authority returns the roots that are trusted. It notes by which root the
// caller's certificate is, once the caller shows it: a node that was sent one
// may not have got it, and would be shut out if the old root went.
func (c Control) Authority(ctx context.Context, caller identity.Peer) ([]byte, error) {
	view := c.Store.View()
	cluster, known := view.Cluster()
	if !known {
		return nil, ErrNoCluster
	}
	node, known := view.Node(caller.Node)
	if !known || node.Issuer == caller.Issuer && !caller.Supersedes(node) || caller.Replaced(node) {
		return cluster.Authority.Trust, nil
	}
	noted := swarm.Node{ID: node.ID, Issuer: caller.Issuer, Key: caller.Key, Renewals: caller.Renewals} // the rest is others' to write
	if _, err := c.Store.Propose(ctx, store.Command{PutNode: &noted}); err != nil {
		return nil, fmt.Errorf("record certificate: %w", err)
	}
	return cluster.Authority.Trust, nil
}

// Join makes a node of a machine that has a token.
func (c Control) Join(ctx context.Context, r wire.JoinRequest) (wire.Joined, error) {
	view, cluster, err := c.cluster(ctx)
	if err != nil {
		return wire.Joined{}, err
	}
	role := identity.RoleOf(cluster.Tokens, r.Token)
	if role == "" {
		return wire.Joined{}, wire.ErrBadToken
	}
	id, err := identity.NodeOf(r.CSR)
	if err != nil {
		return wire.Joined{}, err
	}
	if view.Removed(id) {
		return wire.Joined{}, wire.ErrRemoved
	}
	key, err := identity.KeyOf(r.CSR)
	if err != nil {
		return wire.Joined{}, err
	}
	node, known := view.Node(id)
	switch {
	case !known:
		node = swarm.Node{ID: id, Role: role, Availability: availability(r.Availability), State: swarm.NodeUnknown, Description: r.Description, Key: key}
	case node.Key != "" && node.Key != key: // it has joined long since
		return wire.Joined{}, wire.ErrKey
	}
	chain, err := c.issue(cluster, node, r.CSR)
	if err != nil {
		return wire.Joined{}, err
	}
	if !known {
		node.Issuer = identity.IssuerOf(cluster.Authority)
		if _, err := c.Store.Propose(ctx, store.Command{PutNode: &node}); err != nil {
			return wire.Joined{}, fmt.Errorf("record node: %w", err)
		}
	}
	c.Log.Info("node joined", "node", id, "role", node.Role, "hostname", r.Description.Hostname)
	return wire.Joined{
		Node: id, Cluster: cluster.ID, Role: node.Role, Chain: chain, Trust: cluster.Authority.Trust, Managers: c.managers(),
	}, nil
}

// availability is what a joiner asked for; anything but a known word is active.
func availability(asked swarm.Availability) swarm.Availability {
	switch asked {
	case swarm.NodePaused, swarm.NodeDrained:
		return asked
	}
	return swarm.NodeActive
}

// Renew signs a node's new key, in the role that the cluster gives it now. A
// manager becomes a worker once the others have let go of it: with the new
// certificate it stops to answer them, and two of them could not go on without.
func (c Control) Renew(ctx context.Context, peer identity.Peer, csr []byte) (wire.Renewed, error) {
	view, cluster, err := c.cluster(ctx)
	if err != nil {
		return wire.Renewed{}, err
	}
	node, known := view.Node(peer.Node)
	switch {
	case !known:
		return wire.Renewed{}, unknown(view, peer.Node)
	case peer.Replaced(node):
		return wire.Renewed{}, wire.ErrKey
	}
	if err := c.awaitRelease(ctx, node); err != nil {
		return wire.Renewed{}, err
	}
	node.Renewals = max(node.Renewals, peer.Renewals) + 1
	chain, err := c.issue(cluster, node, csr)
	return wire.Renewed{Chain: chain, Trust: cluster.Authority.Trust, Managers: c.managers()}, err
}

// RenewByKey is Renew for a node whose certificate has expired. It is asked for its
// newest key, as the state has it: what an authority signed once counts for nothing,
// and neither does a key that was replaced since.
func (c Control) RenewByKey(ctx context.Context, peer identity.Peer, csr []byte) (wire.Renewed, error) {
	view, _, err := c.cluster(ctx)
	if err != nil {
		return wire.Renewed{}, err
	}
	node, known := view.Node(peer.Node)
	if known && (node.Key == "" || node.Key != peer.Key) {
		return wire.Renewed{}, wire.ErrKey
	}
	return c.Renew(ctx, identity.Peer{Node: peer.Node, Key: peer.Key, Renewals: node.Renewals}, csr)
}

// Lacks notes why a node's machine does not run containers, for `gitswarm status`.
func (c Control) Lacks(ctx context.Context, peer identity.Peer, why string) error {
	view := c.Store.View()
	node, known := view.Node(peer.Node)
	switch {
	case !known:
		return unknown(view, peer.Node)
	case node.Description.Lacks == why:
		return nil
	case !c.Store.Speaks(store.LacksLevel): // it would not be noted, and told again and again
		return nil
	}
	noted := swarm.Node{ID: node.ID, Description: node.Description}
	noted.Description.Lacks = why
	if _, err := c.Store.Propose(ctx, store.Command{PutNode: &noted}); err != nil {
		return fmt.Errorf("record missing prerequisites of node %s: %w", node.ID, err)
	}
	return nil
}

// unknown is why a node has no row: it was removed, or the cluster went on from
// a backup that is older than the node.
func unknown(view *store.View, node swarm.NodeID) error {
	if view.Removed(node) {
		return wire.ErrRemoved
	}
	return wire.ErrStranger
}

// How long, and how often, a demoted manager's place in the log is looked at.
// It asks again if that was too short.
const (
	releaseWait = 2 * time.Second
	releaseLook = 20 * time.Millisecond
)

// awaitRelease waits a moment for a node that is to be a worker to leave the
// managers that keep the log.
func (c Control) awaitRelease(ctx context.Context, node swarm.Node) error {
	for began := time.Now(); node.Role == swarm.RoleWorker && c.keepsLog(node.ID); {
		if time.Since(began) > releaseWait {
			return errKept
		}
		if err := sleep.For(ctx, releaseLook); err != nil {
			return err
		}
	}
	return nil
}

// keepsLog reports whether a node is among the managers that keep the log,
// whatever its role is to be.
func (c Control) keepsLog(id swarm.NodeID) bool {
	return slices.ContainsFunc(c.Store.Members(), func(m store.Member) bool { return m.Node == id })
}

// issue signs a node's key.
func (c Control) issue(cluster swarm.Cluster, node swarm.Node, csr []byte) ([]byte, error) {
	peer := identity.Peer{Node: node.ID, Role: node.Role, Cluster: cluster.ID, Renewals: node.Renewals}
	return identity.Issue(cluster.Authority, csr, peer, cluster.Settings.CertExpiry, time.Now())
}

func (c Control) managers() []string {
	var addresses []string
	for _, member := range c.Store.Members() {
		addresses = append(addresses, member.Address)
	}
	return addresses
}

// Admit judges a peer whose certificate is valid: the cluster must not have
// removed the node, and what managers say to each other is for those who are
// one still. One that was demoted is, until the others have let go of it: it
// may have to hand over first.
//
// A manager that is behind may not know a node yet, or not that it leads by
// now, and would never catch up if it turned that one away: so it goes by a
// removal, which is for good, and by roles only while it hears of the leader.
func (c Control) Admit(peer identity.Peer, protocol string) error {
	view := c.Store.View()
	cluster, known := view.Cluster()
	if !known {
		return nil
	}
	if peer.Cluster != cluster.ID {
		return identity.ErrCluster
	}
	node, known := view.Node(peer.Node)
	forWorkers := protocol == identity.ProtocolWire || protocol == identity.ProtocolDocker || protocol == identity.ProtocolKV
	switch {
	case view.Removed(peer.Node):
		return wire.ErrRemoved
	case !forWorkers && known && node.Role == swarm.RoleWorker && !c.keepsLog(node.ID) && c.hearsLeader():
		return identity.ErrRole
	}
	return nil
}

// Enter judges the key of a peer that connects: one that the node has replaced may be
// in the hands of others. Connections from before the renewal go on. A manager that is
// behind takes a key that is newer than the one it knows.
func (c Control) Enter(peer identity.Peer) error {
	if node, known := c.Store.View().Node(peer.Node); known && peer.Replaced(node) {
		return wire.ErrKey
	}
	return nil
}

// hearsLeader reports whether this manager's state is as new as the leader's,
// but for moments.
func (c Control) hearsLeader() bool { return time.Since(c.Store.LastContact()) < leaderHeard }

const leaderHeard = time.Second
