// Package quorum determines the members of a stack's quorum groups (x-gitswarm.quorum) and their
// disruption budget. It stores nothing and stops nothing: the budget is derived from the tasks, so
// every operation that reads the same state sees the same budget.
package quorum

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Group is a set of replicas of which a majority must be available.
type Group struct {
	Name    string
	Members []swarm.Replica // sorted by service and slot

	// Owners maps each member that runs in the namespaces of another service (network_mode: service:NAME)
	// to the replica that owns them. Stopping the owner takes the member down.
	Owners map[swarm.Replica]swarm.Replica

	joining []swarm.Replica // members that a rollout adds
	leaving []swarm.Replica // members that are scaled away or removed, and still have a container
	size    int             // the number of members before or after the rollout, whichever is smaller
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
	byName, before := make(map[string]*Group), make(map[string]int)
	for _, service := range s.services() {
		if byName[service.group] == nil {
			byName[service.group] = &Group{Name: service.group}
		}
		s.addMembers(byName[service.group], service)
		before[service.group] += s.replicas(service.previous)
	}
	var groups []Group
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if g := byName[name]; len(g.Members) > 0 {
			g.size = min(len(g.Members)-len(g.leaving), before[name])
			groups = append(groups, *g)
		}
	}
	return groups
}

// GroupOf returns the group that has the replica as a member, or as the owner of a member's namespaces.
func (s Stack) GroupOf(replica swarm.Replica) (Group, bool) {
	for _, group := range s.Groups() {
		if group.Involves(replica) {
			return group, true
		}
	}
	return Group{}, false
}

// Involves reports whether stopping the replica takes a member down.
func (g Group) Involves(replica swarm.Replica) bool {
	return slices.ContainsFunc(g.Members, func(member swarm.Replica) bool { return g.needs(member, replica) })
}

// needs reports whether the replica is the member or its owner.
func (g Group) needs(member, replica swarm.Replica) bool {
	owner, has := g.Owners[member]
	return member == replica || has && owner == replica
}

// Majority returns the number of members that must be available.
func (g Group) Majority() int { return len(g.Members)/2 + 1 }

// service is a service of a group. One of its definitions is nil if a rollout adds or removes it.
type service struct {
	name, group    string
	previous, next *swarm.Service
}

// services returns the services that are in a group, sorted by name. The accepted revision decides,
// so the key applies to the rollout that adds it and not to the one that removes it. During a rollback,
// the key applies if either revision has it.
func (s Stack) services() (services []service) {
	target, names := s.target(), make(map[string]bool)
	for _, revision := range []*swarm.Stack{s.Healthy, target} {
		for i := 0; revision != nil && i < len(revision.Services); i++ {
			if revision.Services[i].Quorum != "" {
				names[revision.Services[i].Name] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		from, to := find(s.Healthy, name), find(target, name)
		sv := service{name: name, group: cmp.Or(to, from).Quorum, previous: cmp.Or(from, s.firstDeployment(to)), next: to}
		if s.rollsBack(cmp.Or(to, from)) {
			sv.previous, sv.next, sv.group = to, from, cmp.Or(sv.group, cmp.Or(from, to).Quorum)
		}
		if sv.group != "" && (sv.next == nil || !sv.next.Mode.Job() && !sv.next.Mode.PerNode()) {
			services = append(services, sv)
		}
	}
	return services
}

// firstDeployment returns def if the stack has never been healthy: its members all start together, so
// none of them joins the others.
func (s Stack) firstDeployment(def *swarm.Service) *swarm.Service {
	if s.Healthy != nil {
		return nil
	}
	return def
}

// target returns the accepted revision, or the healthy one if the stack does not move to the accepted one.
func (s Stack) target() *swarm.Stack {
	record := s.Record
	stays := record.Rollout.Phase == swarm.PhaseRolledBack
	if record.Rollout.To.Content != record.Accepted.Content {
		stays = record.Suspended != "" ||
			slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == record.Accepted.Content })
	}
	if stays && s.Healthy != nil || s.Accepted == nil {
		return s.Healthy
	}
	return s.Accepted
}

func (s Stack) rollsBack(def *swarm.Service) bool {
	r := s.Record.Rollout
	turned := r.Phase == swarm.PhaseRollingBack || r.Phase == swarm.PhaseFailed && !r.Turned.IsZero()
	return turned && r.To.Content == s.Record.Accepted.Content && (r.Groups == nil || slices.Contains(r.Groups, def.RollbackGroup))
}

func find(stack *swarm.Stack, name string) *swarm.Service {
	if service, ok := stack.Service(name); ok {
		return &service
	}
	return nil
}

// replicas returns how many replicas a definition asks for. The definition may be nil.
func (s Stack) replicas(def *swarm.Service) int {
	if def == nil {
		return 0
	}
	replicas, _ := s.Record.ReplicasOf(def)
	return replicas
}

func (s Stack) addMembers(g *Group, sv service) {
	id, before := swarm.NewServiceID(s.Record.Name, sv.name), s.replicas(sv.previous)
	kept, leaving := s.slots(id, s.replicas(sv.next))
	for _, slot := range slices.Sorted(slices.Values(slices.Concat(kept, leaving))) {
		member := swarm.Replica{Service: id, Slot: slot}
		g.Members = append(g.Members, member)
		if at := slices.Index(kept, slot); at < 0 {
			g.leaving = append(g.leaving, member)
		} else if at >= before && !s.hasJoined(member) {
			g.joining = append(g.joining, member)
		}
		if owner := cmp.Or(sv.next, sv.previous).Task.Beside(); owner != "" {
			if g.Owners == nil {
				g.Owners = make(map[swarm.Replica]swarm.Replica)
			}
			g.Owners[member] = swarm.Replica{Service: swarm.NewServiceID(s.Record.Name, owner), Slot: slot}
		}
	}
}

// hasJoined reports whether a member has served, and has not been taken out of its group since. The others
// depend on it from then on, even while the rollout that added it continues.
func (s Stack) hasJoined(member swarm.Replica) bool {
	var served swarm.Task
	for _, task := range s.Tasks {
		if task.Run == nil && task.Replica() == member && task.Status.Healthy.After(served.Status.Healthy) {
			served = task
		}
	}
	return !served.Status.Healthy.IsZero() && !Vacates(s.Record, served)
}

// slots returns the wanted slots of a service, and the other ones that still have a container. Like the
// reconciler, it keeps the lowest slots that are in use, and fills the lowest free ones.
func (s Stack) slots(id swarm.ServiceID, wanted int) (kept, leaving []int) {
	used, live := make(map[int]bool), make(map[int]bool)
	newest := make(map[int]*swarm.Task)
	for i := range s.Tasks {
		task := &s.Tasks[i]
		if task.Service != id || task.Run != nil || task.Slot <= 0 {
			continue
		}
		if task.Status.State.Live() {
			live[task.Slot] = true
			used[task.Slot] = used[task.Slot] || task.Desired <= swarm.DesiredRun
		}
		if last := newest[task.Slot]; task.Desired < swarm.DesiredRemove && (last == nil || task.Created.After(last.Created)) {
			newest[task.Slot] = task
		}
	}
	var vacated []int
	for _, slot := range slices.Sorted(maps.Keys(newest)) {
		if used[slot] || !Vacates(s.Record, *newest[slot]) {
			kept = append(kept, slot)
		} else {
			vacated = append(vacated, slot)
		}
	}
	kept = append(kept, vacated...)
	for slot := 1; len(kept) < wanted; slot++ {
		if newest[slot] == nil {
			kept = append(kept, slot)
		}
	}
	kept = kept[:max(wanted, 0)]
	slices.Sort(kept)
	return kept, slices.DeleteFunc(slices.Sorted(maps.Keys(live)), func(slot int) bool { return slices.Contains(kept, slot) })
}

// Vacates reports whether a slot whose newest task this is has been given up: the task was asked to stop
// and has no successor, or it ended in a revision that was rolled back.
func Vacates(record swarm.StackRecord, task swarm.Task) bool {
	if task.Desired > swarm.DesiredRun && task.Excused == "" {
		return true
	}
	return !task.Status.State.Live() && slices.ContainsFunc(record.History, func(ended swarm.Ended) bool {
		return ended.Phase == swarm.PhaseRolledBack && ended.To.Revision == task.Revision
	})
}
