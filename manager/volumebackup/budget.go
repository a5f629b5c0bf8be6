package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/manager/internal/disruption"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// File backups and restores stop the users of a copy. They check the disruption budget of quorum groups
// before they hold the copy, because a held copy keeps a crashed member from restarting.

// errTurn means that a backup waits for that of another member, which has its own time limit.
var errTurn = errors.New("another member of its quorum group is being backed up")

// replicasOn returns the live tasks that use a volume's copy on a node, except those of restores.
func (t *term) replicasOn(view *store.View, volume swarm.VolumeID, node swarm.NodeID) []swarm.Task {
	return slices.DeleteFunc(t.users(view, node, []swarm.VolumeID{volume}), swarm.Task.ForRestore)
}

// checkBudget returns an error if the users of the copies on some nodes must not be stopped together now. It is
// a transientError if waiting can help.
func (t *term) checkBudget(ctx context.Context, view *store.View, volume swarm.VolumeID, nodes ...swarm.NodeID) error {
	var users []swarm.Task
	for _, node := range nodes {
		users = append(users, t.replicasOn(view, volume, node)...)
	}
	stack, err := disruption.Load(ctx, view, t.contents, view.VolumeOwner(volume))
	if err != nil {
		return err
	}
	for _, group := range stack.Groups() {
		members := serving(view, group, users)
		if len(members) > 1 && len(nodes) > 1 {
			return fmt.Errorf("%s and %s of quorum group %s would stop together, because the copies on %s and %s both change; "+
				"restore the replica on its own node",
				memberName(members[0]), memberName(members[1]), group.Name, hostname(view, nodes[0]), hostname(view, nodes[1]))
		}
		if len(members) > 1 {
			return fmt.Errorf("%s and %s of quorum group %s share the copy on %s and would stop together; "+
				"run them on different nodes, or run `gitswarm stop %s` first",
				memberName(members[0]), memberName(members[1]), group.Name, hostname(view, nodes[0]), stack.Record.Name)
		}
		if len(members) == 0 {
			continue
		}
		if t.backsUpMember(view, stack, group) {
			return transientError{errTurn}
		}
		if blocker, found := unsettledMember(view, stack, group, users); found {
			return transientError{disruption.Blocked(view, stack, group.Name, members[0], blocker)}
		}
	}
	if err := disruption.Check(ctx, view, t.contents, users); err != nil {
		return transientError{err}
	}
	return nil
}

// waitLimit returns how long a backup may wait for an error to end, which is at most limit. A member that
// is starting gets all of that time. One without a node gets little, and none if its node is drained.
func waitLimit(err error, limit time.Duration) time.Duration {
	switch blocked, ok := errors.AsType[*disruption.BlockedError](err); {
	case ok && blocked.Drained != "":
		return 0
	case ok && blocked.Unplaced != "":
		return min(limit, maxRequestWait)
	}
	return limit
}

// serving returns the members of a group that need one of the tasks that serve.
func serving(view *store.View, group quorum.Group, tasks []swarm.Task) []swarm.Replica {
	return slices.DeleteFunc(slices.Clone(group.Members), func(member swarm.Replica) bool {
		return !slices.ContainsFunc(tasks, func(task swarm.Task) bool {
			return quorum.Serves(task, disruption.Up(view)) && (task.Replica() == member || task.Replica() == group.Owners[member])
		})
	})
}

// unsettledMember returns an unavailable member that shares the users' copy or has no node. The budget ignores
// such a member if it joins or moves, because it may be waiting for the operation. It never waits for a backup.
func unsettledMember(view *store.View, stack quorum.Stack, group quorum.Group, users []swarm.Task) (swarm.Replica, bool) {
	for _, member := range group.Unavailable(stack.Tasks, disruption.Up(view)) {
		isMember := func(t swarm.Task) bool { return t.Run == nil && t.Replica() == member && t.Status.State.Live() }
		unplaced := func(t swarm.Task) bool { return isMember(t) && t.Node == "" }
		if slices.ContainsFunc(users, isMember) || slices.ContainsFunc(stack.Tasks, unplaced) {
			return member, true
		}
	}
	return swarm.Replica{}, false
}

func memberName(member swarm.Replica) string {
	return swarm.SlotName(member.Service.Name(), member.Slot)
}

// backsUpMember reports whether a file backup has stopped a member of a group, or is about to.
func (t *term) backsUpMember(view *store.View, stack quorum.Stack, group quorum.Group) bool {
	return slices.ContainsFunc(view.VolumesOwnedBy(stack.Record.Name), func(v swarm.KeptVolume) bool {
		b, running := Running(view.BackupsOf(v.ID))
		if !running || !b.StopsServices() || b.From != v.Node {
			return false
		}
		return slices.ContainsFunc(group.Members, func(member swarm.Replica) bool { return member.Service == b.Service }) ||
			len(serving(view, group, t.replicasOn(view, v.ID, v.Node))) > 0
	})
}

// checkRestoreBudget is checkBudget for the copies that a restore replaces. A site recovery has no quorum to
// protect, and may have to put several members on one node. The restore of a whole stack stops all members anyway.
func (t *term) checkRestoreBudget(ctx context.Context, view *store.View, r swarm.Restore) error {
	var nodes []swarm.NodeID
	for _, v := range replacedOnReadyNodes(view, r) {
		nodes = append(nodes, v.Node)
	}
	if r.Staging.Set != "" || r.Staging.OnlyIfLost || len(nodes) == 0 {
		return nil
	}
	err := t.checkBudget(ctx, view, r.Volume, nodes...)
	if blocked, ok := errors.AsType[*disruption.BlockedError](err); ok && hasLostCopy(view, r.Volume, blocked.Blocker) {
		return finalError{err} // that member needs a restore, and a volume has one at a time
	}
	if _, transient := errors.AsType[transientError](err); err != nil && !transient {
		return finalError{err}
	}
	return err
}

// checkRestoreCanBegin returns the errors of checkRestoreBudget that waiting cannot end; see awaitIdle.
func (t *term) checkRestoreCanBegin(ctx context.Context, view *store.View, r swarm.Restore) error {
	err := t.checkRestoreBudget(ctx, view, r)
	if _, transient := errors.AsType[transientError](err); transient {
		return nil
	}
	return offerOutage(view, r, err)
}

// offerOutage adds the way around the budget to an error of checkRestoreBudget. The record of a failed restore
// must not have it, because status repeats that record when stopping the stack no longer helps.
func offerOutage(view *store.View, r swarm.Restore, err error) error {
	if final, ok := errors.AsType[finalError](err); ok {
		return finalError{offerOutage(view, r, final.error)}
	}
	if _, blocked := errors.AsType[*disruption.BlockedError](err); !blocked {
		return err
	}
	return fmt.Errorf("%w, or run `gitswarm stop %s` to accept an outage", err, view.VolumeOwner(r.Volume))
}

// hasLostCopy reports whether a member's copy of a volume is on a node that is down or was removed.
func hasLostCopy(view *store.View, volume swarm.VolumeID, member swarm.Replica) bool {
	return slices.ContainsFunc(view.CopiesOf(volume), func(v swarm.KeptVolume) bool {
		return v.Current() && v.Slots.Has(member.Slot) && !nodeReady(view, v.Node)
	})
}

// stopUsers drains the tasks that mount volume on node, and reports whether none are left.
func (t *term) stopUsers(ctx context.Context, view *store.View, volume swarm.VolumeID, node swarm.NodeID, reason string, budgeted bool) (free bool, err error) {
	users, contents := t.replicasOn(view, volume, node), t.contents
	if !budgeted {
		contents = func(context.Context, swarm.Digest) (*swarm.Stack, error) { return nil, nil } // a stack without groups
	}
	decides, err := disruption.Drain(ctx, view, contents, users, reason)
	for _, decide := range decides {
		_, failed := t.propose(ctx, store.Command{Decide: &decide})
		err = errors.Join(err, failed)
	}
	return len(users) == 0, err
}
