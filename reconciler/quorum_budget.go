package reconciler

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/swarm"
)

// Members of a quorum group stop one at a time. Every request to stop or reload a task passes
// mayDisrupt, so the budget holds whatever the reason for the request is. quorum_turns.go decides only
// which member is next.

// quorumGroup is a quorum.Group with the replicas that this step works on.
type quorumGroup struct {
	quorum.Group
	replicas []*replica // the members and their owners, by service and slot
	taken    bool       // this step has begun to replace or move one of them
}

// loadGroups attaches the quorum groups to their replicas. There is no budget for stopping a whole stack.
func (s *situation) loadGroups() {
	s.quorums = nil
	record := s.view.Record
	if record.Leaves() || record.IsStopped() || record.IsIdle() {
		return
	}
	record.Rollout, record.Accepted = s.rollout, s.rollout.To
	stack := quorum.Stack{Record: record, Accepted: s.content(s.rollout.To), Healthy: s.view.Healthy, Tasks: s.view.Tasks}
	held := s.rollout.Phase == swarm.PhaseWaiting && (s.isObstructed() || s.view.Handovers.Postpones)
	if s.rollout.Phase == swarm.PhaseHealthy || held && s.rollout.Touched.IsZero() && s.view.Healthy != nil {
		stack.Accepted = nil
	}
	for _, group := range stack.Groups() {
		g := &quorumGroup{Group: group}
		for _, sv := range s.services {
			for _, st := range sv.all() {
				if group.Involves(s.id(st)) {
					g.replicas, st.groups, sv.inQuorum = append(g.replicas, st), append(st.groups, g), true
				}
			}
		}
		s.quorums = append(s.quorums, g)
	}
}

func (s *situation) id(st *replica) swarm.Replica {
	return swarm.Replica{Service: swarm.NewServiceID(s.view.Record.Name, st.service.name), Slot: st.slot, Node: st.node}
}

func (s *situation) nodeIsUp(id swarm.NodeID) bool {
	node := s.node(id)
	return node != nil && node.State == swarm.NodeReady
}

// available reports whether the task served when its node last reported, and is not lost.
func (t *task) available() bool {
	return t.holding() && quorum.Serves(t.Task, func(swarm.NodeID) bool { return true })
}

// wanted reports whether the replica is neither scaled away nor removed.
func (st *replica) wanted() bool { return slices.Contains(st.service.replicas, st) }

// withPeers returns a group of the replica that has more than one member, or nil.
func (st *replica) withPeers() *quorumGroup {
	if at := slices.IndexFunc(st.groups, func(g *quorumGroup) bool { return len(g.Members) > 1 }); at >= 0 {
		return st.groups[at]
	}
	return nil
}

// mayDisrupt reports whether the task may be asked to stop or reload now.
func (s *judgement) mayDisrupt(t *task) bool {
	if s.finishesMigration(t) {
		return false
	}
	if t.replica == nil || len(t.replica.groups) == 0 || !t.available() {
		return true
	}
	if slices.ContainsFunc(t.replica.groups, func(g *quorumGroup) bool {
		return slices.ContainsFunc(g.replicas, func(other *replica) bool {
			return !other.wanted() && other.any((*task).available) && s.takesOver(t.replica, other) && !s.same(t, t.replica.service.goal())
		})
	}) {
		return false // the removed member goes first, while this one still serves
	}
	// Two containers can be left from before the service was in a group.
	return t.replica.any(func(other *task) bool { return other != t && other.available() }) || s.withinBudget(t.replica)
}

// withinBudget reports whether the replica may stop: it is unavailable, or the other members serve and
// have done so for long enough.
func (s *judgement) withinBudget(st *replica) bool {
	if !st.any((*task).available) {
		return true
	}
	for _, g := range st.groups {
		if blocker := s.blocker(g, st); blocker != nil {
			return s.takesOver(blocker, st)
		}
		for _, other := range g.replicas {
			if st.wanted() && !other.wanted() && s.isReturning(other) {
				return false
			}
			if t := other.newest((*task).available); t != nil && other != st && s.now.Before(s.stableAt(t)) {
				s.ask(s.stableAt(t))
				return false
			}
		}
	}
	return true
}

// isReturning reports whether a member is starting again after a drain or the loss of its node. One that a
// rollout removes counts toward the quorum until then, so it is worth waiting for, up to its progress deadline.
func (s *judgement) isReturning(st *replica) bool {
	t := st.newest((*task).staying)
	if t == nil || !t.Status.Healthy.IsZero() || !s.nodeIsUp(t.Node) || st.service.want == nil {
		return false
	}
	previous := st.newest(func(old *task) bool { return old != t && old.Node != "" })
	if previous == nil || previous.Excused == "" {
		return false
	}
	until := t.Status.Since.Add(deadline(st.service))
	s.ask(until)
	return s.now.Before(until)
}

// takesOver reports whether an existing member cannot start again until a removed one has released its data.
func (s *situation) takesOver(member, removed *replica) bool {
	sv := member.service
	return sv.from != nil && sv.want != nil && slices.Contains(s.formerWriters(member, sv.goal()), removed)
}

// blocker returns the unavailable member that the replica must wait for, or nil.
func (s *situation) blocker(g *quorumGroup, st *replica) *replica {
	var tasks []swarm.Task // with the desires of this step
	for _, each := range g.replicas {
		for _, t := range each.tasks {
			if t.live() {
				tasks = append(tasks, t.Task)
			}
		}
	}
	member, blocked := g.Blocker(s.id(st), tasks, s.nodeIsUp)
	at := slices.IndexFunc(g.replicas, func(other *replica) bool { return s.id(other) == member })
	if !blocked || at < 0 {
		return nil
	}
	return g.replicas[at]
}

// stableAt returns when a member's task has been healthy for `monitor`, and also for `delay` if a
// planned operation brought it.
func (s *situation) stableAt(t *task) time.Time {
	sv, since := t.replica.service, later(t.Status.Healthy, t.Status.Reloaded)
	if s.isNew(sv, t) {
		since = s.since(since)
	}
	planned := t.Reload != nil || t.replica.any(func(old *task) bool { return old.ID == t.Replaces && old.Desired > swarm.DesiredRun })
	if planned {
		since = since.Add(sv.policy().Delay)
	}
	return since.Add(sv.policy().Monitor)
}

// memberTrial returns when the progress deadline of a member's new task begins, given the usual start.
// It does not run while the task waits for the budget or for the member's node, and the time spent
// waiting is not held against the task afterwards.
func (s *judgement) memberTrial(st *replica, t *task, start time.Time) time.Time {
	switch previous := st.newest(func(old *task) bool { return old.Node != "" }); {
	case !t.live() || s.failedStep(st) != nil:
		return start
	case t.Node != "" && !t.began() && t.Status.State >= swarm.TaskPrepared:
		return s.now
	case t.Node != "":
		return later(start, later(t.Touched, t.Status.Since))
	case previous == nil:
		return start
	case previous.lost:
		return s.now
	default:
		return later(start, s.node(previous.Node).Since)
	}
}
