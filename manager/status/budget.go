package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// DrainWaits describes the tasks on a node that a drain cannot stop until a job has finished, or until another
// member of their quorum group serves. For a node that is not drained yet, it assumes that the members
// before them stop, also on those of the other nodes that are listed before it.
func (s Snapshot) DrainWaits(node swarm.NodeID, with []swarm.NodeID) (waits []string) {
	drained := slices.ContainsFunc(s.Nodes, func(n swarm.Node) bool { return n.ID == node && n.Availability == swarm.NodeDrained })
	nodes := []swarm.NodeID{node}
	if at := slices.Index(with, node); at > 0 && !drained {
		nodes = with[:at+1]
	}
	for _, record := range s.Stacks {
		tasks := slices.Clone(s.Tasks[record.Name])
		if !slices.ContainsFunc(tasks, func(t swarm.Task) bool { return t.Node == node }) {
			continue
		}
		groups := s.quorumGroupsOf(record)
		for _, on := range nodes {
			for i, task := range tasks {
				if task.Node != on || !task.Status.State.Live() {
					continue
				}
				if wait := s.budgetWait(groups, task, tasks); wait == "" && !drained {
					tasks[i].Desired = swarm.DesiredStop
				} else if wait != "" && on == node {
					waits = append(waits, wait)
				}
			}
		}
	}
	return slices.Concat(waits, s.jobWaits(node))
}

// moveWait describes the job or the member of a quorum group that the move of a volume waits for, or returns "".
func (s Snapshot) moveWait(volume swarm.KeptVolume) string {
	record, found := s.Record(s.owner(volume.ID))
	if !found || ownership.HoldOn(volume, nil).Operation != ownership.Move {
		return ""
	}
	groups, tasks := s.quorumGroupsOf(record), s.Tasks[record.Name]
	for _, task := range tasks {
		moves := task.Node == volume.Node && (volume.Move.Slots == "" || volume.Move.Slots.Has(task.Slot))
		if moves && slices.Contains(s.mountsOf(&record, task), volume.ID) {
			if wait := cmp.Or(s.jobWait(record, task), s.budgetWait(groups, task, tasks)); wait != "" {
				return wait
			}
		}
	}
	return ""
}

func (s Snapshot) quorumGroupsOf(record swarm.StackRecord) []quorum.Group {
	stack := quorum.Stack{Record: record, Tasks: s.Tasks[record.Name]}
	stack.Accepted, _ = s.ContentOf(record.Accepted)
	stack.Healthy, _ = s.ContentOf(record.Healthy)
	return stack.Groups()
}

// budgetWait describes which member must serve before a task may stop, or returns "".
func (s Snapshot) budgetWait(groups []quorum.Group, task swarm.Task, tasks []swarm.Task) string {
	for _, group := range groups {
		if blocker, blocked := group.Blocker(task.Replica(), tasks, s.there); blocked && quorum.Serves(task, s.there) {
			return fmt.Sprintf("%s/%s waits for %s, another member of quorum group %s", task.Service.Stack(),
				swarm.SlotName(task.Service.Name(), task.Slot), swarm.SlotName(blocker.Service.Name(), blocker.Slot), group.Name)
		}
	}
	return ""
}
