package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	memberEvery = time.Second      // how often a manager that does not answer is asked again
	memberGrace = 10 * time.Second // for one manager to catch up with the log
)

// Voters are the managers with a vote in Raft. All fields are required.
type Voters struct {
	Node  swarm.NodeID // this manager
	Store *store.Store
	Log   *slog.Logger

	// CopyBlobs has the manager at an address get the cluster's blobs.
	CopyBlobs func(ctx context.Context, address string) error
	// FillBlobs has this manager get them, and returns how many came and what is still missing.
	FillBlobs func(context.Context) (came int, missing []swarm.Digest, err error)
	// FinishRotation ends a rotation of the certificate authority once no node needs the old one.
	FinishRotation func(context.Context) error
}

// Lead makes the managers of the log those whose nodes have the role, while this manager
// leads, until ctx ends: a node that is to be a manager becomes a voter once its manager
// answers, and one that is not any more leaves. It also ends rotations of the authority.
func (v Voters) Lead(ctx context.Context) error {
	c := controller.Poll("managers", memberEvery, func(ctx context.Context) error {
		return errors.Join(v.matchMembers(ctx), v.FinishRotation(ctx))
	})
	c.Store, c.Explained = v.Store, true // a manager that does not respond is a condition of its node
	c.Keys = func(changes store.Touched) []string {
		if concernsMembers(v.Store.View(), v.Store.Members(), changes) {
			return []string{controller.All}
		}
		return nil
	}
	return controller.Run(ctx, v.Log, c)
}

// concernsMembers reports whether news are of a manager, by its role or by its
// place in the log. Every task that comes or goes touches its node, and a look
// at all nodes for each would cost the leader more than the task.
func concernsMembers(view *store.View, members []store.Member, news store.Touched) bool {
	return news.Everything || slices.ContainsFunc(news.Nodes, func(id swarm.NodeID) bool {
		node, _ := view.Node(id)
		return node.Role == swarm.RoleManager || slices.ContainsFunc(members, func(m store.Member) bool { return m.Node == id })
	})
}

// matchMembers does what there is to do. What fails keeps nothing else from
// being done: a new manager that nobody reaches must not hold an old one.
func (v Voters) matchMembers(ctx context.Context) error {
	tried := make(map[swarm.NodeID]bool)
	var failed []error
	for ctx.Err() == nil {
		members := v.Store.Members()
		change := memberChange(v.Store.View().Nodes(), members, v.Node, tried)
		if change == (voterChange{}) {
			break
		}
		err := v.changeMembers(ctx, change, members)
		if errors.Is(err, store.ErrNotLeader) {
			return err
		}
		failed = append(failed, err)
		tried[change.node()] = true
	}
	return errors.Join(failed...)
}

// changeMembers takes one step.
func (v Voters) changeMembers(ctx context.Context, change voterChange, members []store.Member) error {
	ctx, cancel := context.WithTimeout(ctx, memberGrace)
	defer cancel()
	switch {
	case change.add.Node != "":
		if !slices.ContainsFunc(members, func(member store.Member) bool { return member.Node == change.add.Node }) {
			v.Log.Info("adding manager", "node", change.add.Node, "address", change.add.Address)
		}
		return v.Store.Add(ctx, change.add, func(ctx context.Context) error { return v.CopyBlobs(ctx, change.add.Address) })
	case change.remove == v.Node: // whoever leads next removes this one
		return v.Store.HandOver(ctx, change.successor)
	}
	if err := v.collectBlobs(ctx, change.remove, members); err != nil {
		return fmt.Errorf("remove manager %s: %w", change.remove, err)
	}
	v.Log.Info("removing manager", "node", change.remove)
	return v.Store.Remove(ctx, change.remove)
}

// collectBlobs gives those that stay what they lack of the cluster's blobs, while the
// manager that leaves can still give it. One that does not answer has nothing
// to give.
func (v Voters) collectBlobs(ctx context.Context, leaves swarm.NodeID, members []store.Member) error {
	if !slices.ContainsFunc(members, func(member store.Member) bool { return member.Node == leaves && member.Reachable }) {
		return nil
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		came, missing, err := v.FillBlobs(ctx)
		if came > 0 && len(missing) > 0 {
			err = fmt.Errorf("this manager is still missing %d of the cluster's blobs", len(missing))
		}
		return err
	})
	for _, member := range members {
		if member.Node == leaves || member.Node == v.Node || !member.Reachable {
			continue
		}
		group.Go(func() error {
			if err := v.CopyBlobs(ctx, member.Address); err != nil {
				return fmt.Errorf("remaining manager %s: %w", member.Node, err)
			}
			return nil
		})
	}
	return group.Wait()
}

// A change of the log's members: exactly one of add and remove is set, if
// there is one.
type voterChange struct {
	add       store.Member
	remove    swarm.NodeID
	successor swarm.NodeID // leads where the leader itself is to leave
}

// node is the manager that comes or goes.
func (c voterChange) node() swarm.NodeID { return cmp.Or(c.add.Node, c.remove) }

// memberChange returns what to do next so that the members are the nodes that
// have the role, apart from what was tried just now. Managers come before
// others go, so that the log never has fewer voters than it must; the leader
// goes last, and only where another one answers that can take its place.
func memberChange(nodes []swarm.Node, members []store.Member, leader swarm.NodeID, tried map[swarm.NodeID]bool) voterChange {
	wanted := make(map[swarm.NodeID]string) // to address
	for _, node := range nodes {
		if node.Role == swarm.RoleManager {
			wanted[node.ID] = node.Description.Address
		}
	}
	there := make(map[swarm.NodeID]store.Member)
	for _, member := range members {
		there[member.Node] = member
	}

	for _, node := range nodes {
		address, member := wanted[node.ID], there[node.ID]
		ready := node.State == swarm.NodeReady || node.State == swarm.NodeUnknown && !member.Voter // who has just joined was not seen yet
		complete := member.Voter && member.Address == address && member.Reachable                  // who is not may have lost its disk
		if ready && address != "" && !complete && !tried[node.ID] {
			return voterChange{add: store.Member{Node: node.ID, Address: address, Voter: true}}
		}
	}
	var successor swarm.NodeID
	leaves := false
	for _, member := range members {
		_, stays := wanted[member.Node]
		switch {
		case stays && member.Voter && member.Reachable && member.Node != leader && successor == "":
			successor = member.Node
		case !stays && member.Node == leader:
			leaves = !tried[leader]
		case !stays && !tried[member.Node]:
			return voterChange{remove: member.Node}
		}
	}
	if leaves && successor != "" {
		return voterChange{remove: leader, successor: successor}
	}
	return voterChange{}
}
