// Package quorum determines the members of a stack's quorum groups (x-gitswarm.quorum) and their
// disruption budget. It stores nothing and stops nothing: the budget is derived from the tasks, so
// every operation that reads the same state sees the same budget.
package quorum

import (
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Group is a set of replicas of which a majority must be available.
type Group struct {
	Name    string
	Members []swarm.Replica // sorted by service and slot
}

// Stack is the state from which the groups of one stack are derived.
type Stack struct {
	Record   swarm.StackRecord
	Accepted *swarm.Stack // may be nil
	Healthy  *swarm.Stack // may be nil
	Tasks    []swarm.Task
}

// Groups returns the stack's groups, sorted by name.
func (s Stack) Groups() []Group {
	members := make(map[string][]swarm.Replica)
	for _, service := range s.services() {
		id := swarm.NewServiceID(s.Record.Name, service.Name)
		for _, slot := range s.slots(id, service) {
			members[service.Quorum] = append(members[service.Quorum], swarm.Replica{Service: id, Slot: slot})
		}
	}
	var groups []Group
	for _, name := range slices.Sorted(maps.Keys(members)) {
		groups = append(groups, Group{Name: name, Members: members[name]})
	}
	return groups
}

// GroupOf returns the group that a replica is a member of.
func (s Stack) GroupOf(replica swarm.Replica) (Group, bool) {
	for _, group := range s.Groups() {
		if slices.Contains(group.Members, replica) {
			return group, true
		}
	}
	return Group{}, false
}

// services returns the definitions of the services that are in a group, sorted by name. The accepted
// revision decides, so the key applies to the rollout that adds or removes it. Once that revision has
// been rolled back, the healthy one decides.
func (s Stack) services() []*swarm.Service {
	revisions := []*swarm.Stack{s.Healthy, s.Accepted}
	if s.Record.Rollout.Phase == swarm.PhaseRolledBack {
		revisions = revisions[:1]
	}
	byName := make(map[string]*swarm.Service)
	for _, revision := range revisions {
		if revision == nil {
			continue
		}
		for i := range revision.Services {
			if service := &revision.Services[i]; service.Quorum != "" {
				byName[service.Name] = service
			} else if s.Record.Rollout.Phase != swarm.PhaseRollingBack {
				delete(byName, service.Name)
			}
		}
	}
	var services []*swarm.Service
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		services = append(services, byName[name])
	}
	return services
}

// slots returns the occupied slots of a service, and the empty ones that the reconciler will fill.
func (s Stack) slots(id swarm.ServiceID, service *swarm.Service) []int {
	wanted, scaled := s.Record.Scale[service.Name]
	if !scaled {
		wanted = service.Replicas
	}
	slots := make(map[int]bool)
	for _, task := range s.Tasks {
		if task.Service == id && task.Run == nil && task.Slot > 0 && task.Desired < swarm.DesiredRemove {
			slots[task.Slot] = true
		}
	}
	for slot := 1; len(slots) < wanted; slot++ {
		slots[slot] = true
	}
	return slices.Sorted(maps.Keys(slots))
}

// Majority returns the number of members that must be available.
func (g Group) Majority() int { return len(g.Members)/2 + 1 }

// Serves reports whether a task makes its member available: it is healthy on a node that is up, and
// nothing has asked it to stop or reload.
func Serves(task swarm.Task, up func(swarm.NodeID) bool) bool {
	return task.Run == nil && task.Desired == swarm.DesiredRun && task.Status.State == swarm.TaskHealthy &&
		!task.Status.Unready && !task.Reloads() && up(task.Node)
}

// Unavailable returns the members that have no task that serves.
func (g Group) Unavailable(tasks []swarm.Task, up func(swarm.NodeID) bool) []swarm.Replica {
	serving := make(map[swarm.Replica]bool)
	for _, task := range tasks {
		if Serves(task, up) {
			serving[task.Replica()] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(g.Members), func(member swarm.Replica) bool { return serving[member] })
}

// Blocker returns the member that must become available before a planned operation may stop the given
// one. A member that is itself unavailable can always be stopped, because replacing it may be the fix.
func (g Group) Blocker(member swarm.Replica, tasks []swarm.Task, up func(swarm.NodeID) bool) (blocker swarm.Replica, blocked bool) {
	unavailable := g.Unavailable(tasks, up)
	if len(unavailable) == 0 || slices.Contains(unavailable, member) {
		return swarm.Replica{}, false
	}
	return unavailable[0], true
}
