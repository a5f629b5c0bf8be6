package quorum

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Serves reports whether a task makes its member available: it is healthy on a node that is up, and
// nothing has asked it to stop or reload.
func Serves(task swarm.Task, up func(swarm.NodeID) bool) bool {
	return task.Run == nil && task.Desired == swarm.DesiredRun && task.Status.State == swarm.TaskHealthy &&
		!task.Status.Unready && !task.Reloads() && up(task.Node)
}

// Unavailable returns the members that have no task that serves, or whose owner has none.
func (g Group) Unavailable(tasks []swarm.Task, up func(swarm.NodeID) bool) []swarm.Replica {
	serving := servingReplicas(tasks, up)
	return slices.DeleteFunc(slices.Clone(g.Members), func(member swarm.Replica) bool {
		owner, has := g.Owners[member]
		return serving[member] && (!has || serving[owner])
	})
}

func servingReplicas(tasks []swarm.Task, up func(swarm.NodeID) bool) map[swarm.Replica]bool {
	serving := make(map[swarm.Replica]bool)
	for _, task := range tasks {
		if Serves(task, up) {
			serving[task.Replica()] = true
		}
	}
	return serving
}

// Blocker returns the member that must become available before a planned operation may stop the given
// member or owner.
//
// A member that is itself unavailable can always be stopped, because replacing it may be the fix. Its
// last report decides that, not the state of its node: after an election, no node is known to be up.
//
// A member that leaves the group blocks others only while it stops, so removing a dead member is a way
// to continue. One that joins blocks others once it starts. Until then it may be waiting for one of them
// to go, as after a rename, and it blocks only if the group is already short of a member, or is new.
func (g Group) Blocker(replica swarm.Replica, tasks []swarm.Task, up func(swarm.NodeID) bool) (blocker swarm.Replica, blocked bool) {
	reported := servingReplicas(tasks, func(swarm.NodeID) bool { return true })
	affected := func(member swarm.Replica) bool { return g.needs(member, replica) }
	if !reported[replica] || !slices.ContainsFunc(g.Members, func(m swarm.Replica) bool { return affected(m) && reported[m] }) {
		return swarm.Replica{}, false
	}
	unavailable := slices.DeleteFunc(g.Unavailable(tasks, up), affected)
	short := g.size == 0 || len(g.Members)-len(unavailable) < g.size
	at := slices.IndexFunc(unavailable, func(member swarm.Replica) bool {
		switch {
		case slices.Contains(g.leaving, member):
			return anyTask(tasks, member, func(t swarm.Task) bool { return t.Desired > swarm.DesiredRun })
		case slices.Contains(g.joining, member):
			return short || anyTask(tasks, member, func(t swarm.Task) bool { return t.Desired >= swarm.DesiredRun && t.Node != "" })
		}
		return true
	})
	if at < 0 {
		return swarm.Replica{}, false
	}
	return unavailable[at], true
}

// anyTask reports whether ok holds for a live task of the member.
func anyTask(tasks []swarm.Task, member swarm.Replica, ok func(swarm.Task) bool) bool {
	return slices.ContainsFunc(tasks, func(t swarm.Task) bool {
		return t.Run == nil && t.Replica() == member && t.Status.State.Live() && ok(t)
	})
}
