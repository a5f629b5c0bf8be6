package reconciler

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// rebalanceWait is how long a service is left alone after a replica could not
// move: what stood in its way may go.
const rebalanceWait = 5 * time.Minute

// rebalance moves one replica of a stack that is wholly healthy to an emptier
// node, where that makes the spread better. It is the last thing that a step
// does, and it does it only where there is nothing else to do: so one replica
// moves at a time, and each is healthy before the next.
//
// Each move makes the sum of the squares of some service's tasks by group of
// nodes smaller, or, where it leaves that as it is, the sum of the squares of
// all tasks by node. So the moves end.
func (s *step) rebalance() {
	if s.view.Record.Suspended != "" || !s.quiet() {
		return
	}
	replica, to, failed := s.nextMove()
	switch {
	case replica != nil:
		s.create(replica, replica.service.goal(), time.Time{})
		s.decision.Create[len(s.decision.Create)-1].Node = to
		return
	case !s.view.Record.Rebalance:
		return
	case failed != nil:
		s.happened("task", failed.replica, "was not moved: "+reason(failed)+" on node "+string(failed.Node))
	default:
		s.happened("rollout", nil, "no replicas need to be moved")
	}
	s.decision.Rebalanced = true
}

// nextMove returns the replica that moves next, and the node that it moves to; where
// there is none, a move that failed lately, if that is why.
func (s *judgement) nextMove() (next *replica, to swarm.NodeID, failed *task) {
	for _, sv := range s.services {
		if !s.rebalances(sv) {
			continue
		}
		if f := s.failedMove(sv); f != nil {
			failed = f
			continue
		}
		if next, to = s.betterPlace(sv); next != nil {
			return next, to, nil
		}
	}
	return nil, "", failed
}

// Moves counts, by service, the replicas that a rebalance of the stacks would
// move as things are: the stacks take turns, with one replica each. Their Load
// is one and the same. Moves that spread a service are counted first, because
// they happen whatever the load is; other replicas only even out what remains.
func Moves(stacks []View, load map[swarm.NodeID]int, now time.Time) map[swarm.ServiceID]int {
	load = maps.Clone(load)
	var steps []*step
	for _, view := range stacks {
		view.Load, view.Record.Rebalance = load, true
		steps = append(steps, newStep(view, now))
	}
	moves := make(map[swarm.ServiceID]int)
	for _, spreadOnly := range []bool{true, false} {
		for active := slices.Clone(steps); len(active) > 0; {
			active = slices.DeleteFunc(active, func(s *step) (done bool) {
				s.spreadOnly = spreadOnly
				next, to, _ := s.nextMove()
				if next == nil {
					return true
				}
				moving := s.keeper(next, next.service.goal())
				load[moving.Node]--
				load[to]++
				moving.Node = to
				moves[moving.Service]++
				return false
			})
		}
	}
	return moves
}

// quiet reports whether every replica of the stack has one healthy task where it
// may be, or rests, and nothing is to be done.
func (s *step) quiet() bool {
	if len(s.decision.Create) > 0 || len(s.desires) > 0 || s.decision.Ended != nil {
		return false
	}
	for _, sv := range s.services {
		leaving := slices.DeleteFunc(slices.Clone(sv.extra), func(st *replica) bool { return !st.any((*task).live) })
		for _, st := range slices.Concat(sv.replicas, leaving) {
			if sv.ends && s.idle(sv) && !st.any((*task).live) {
				continue
			}
			keeper := s.keeper(st, sv.goal())
			if keeper == nil && s.satisfied(st, sv.goal()) {
				continue
			}
			if keeper == nil || !keeper.healthy() || st.any(func(t *task) bool { return t.live() && t != keeper }) {
				return false
			}
		}
	}
	return true
}

// Movable returns, sorted, the names of the stack's services whose replicas a
// rebalance may move: those that may be anywhere, leave no files behind and do not end by
// themselves.
func Movable(stack *swarm.Stack) (names []string) {
	if stack == nil {
		return nil
	}
	for _, service := range stack.Services {
		if movable(&service) && !awaited(stack, service.Name) {
			names = append(names, service.Name)
		}
	}
	slices.Sort(names)
	return names
}

func movable(service *swarm.Service) bool {
	_, hasData := service.AnonymousData()
	return service.Mode == swarm.Replicated && !mountsVolume(service) && !service.WritesFolders() && !hasData
}

// rebalances reports whether a rebalance moves the service's replicas now.
func (s *situation) rebalances(sv *service) bool {
	return sv.want != nil && !sv.ends && movable(sv.want) && (sv.want.Rebalance || s.view.Record.Rebalance)
}

// failedMove returns a move of the service that failed lately, or nil.
func (s *judgement) failedMove(sv *service) *task {
	for _, st := range sv.replicas {
		keeper := s.keeper(st, sv.goal())
		for _, t := range st.tasks {
			if keeper == nil || t.Replaces != keeper.ID || t.Status.State.Live() {
				continue
			}
			if again := t.Status.Since.Add(rebalanceWait); s.now.Before(again) {
				s.ask(again)
				return t
			}
		}
	}
	return nil
}

// place is a node as one service sees it.
type place struct {
	node     *swarm.Node
	replicas []*replica // of the service, by slot
	load     int        // tasks of all stacks
}

// betterPlace returns the replica whose move to another node makes the service's
// spread better, and that node; nil where none does.
func (s *comparison) betterPlace(sv *service) (*replica, swarm.NodeID) {
	var places []*place
	at := make(map[swarm.NodeID]*place)
	for i := range s.nodes {
		if node := &s.nodes[i]; takes(node) && Fits(sv.want, node) {
			at[node.ID] = &place{node: node, load: s.view.Load[node.ID]}
			places = append(places, at[node.ID])
		}
	}
	for _, st := range sv.replicas {
		if keeper := s.keeper(st, sv.goal()); keeper != nil && at[keeper.Node] != nil {
			at[keeper.Node].replicas = append(at[keeper.Node].replicas, st)
		}
	}

	if len(places) < 2 {
		return nil, ""
	}
	from, to := s.fromTo(sv, places, sv.want.Spread)
	if from == nil {
		return nil, ""
	}
	return from.replicas[len(from.replicas)-1], to.node.ID
}

// fromTo looks for a move that evens out the groups of the first preference,
// then within each group those of the next, at last the nodes.
func (s *comparison) fromTo(sv *service, places []*place, preferences []string) (from, to *place) {
	if len(preferences) == 0 {
		return s.betweenNodes(sv, places)
	}
	groups := make(map[string][]*place)
	for _, p := range places {
		value, _ := swarm.NodeValue(*p.node, preferences[0])
		groups[value] = append(groups[value], p)
	}
	names := slices.Sorted(maps.Keys(groups))
	byCount := func(a, b string) int { return cmp.Compare(count(groups[a]), count(groups[b])) }
	if len(names) > 1 {
		most, least := slices.MaxFunc(names, byCount), slices.MinFunc(names, byCount)
		to = emptiest(sv, groups[least])
		if to != nil && count(groups[most])-count(groups[least]) > 1 {
			return busiest(groups[most]), to
		}
	}
	for _, name := range names {
		if from, to = s.fromTo(sv, groups[name], preferences[1:]); from != nil {
			return from, to
		}
	}
	return nil, nil
}

// betweenNodes looks for a move that evens out the service's replicas by node
// or, where they are even, all tasks by node.
func (s *comparison) betweenNodes(sv *service, places []*place) (from, to *place) {
	from, to = busiest(places), emptiest(sv, places)
	if from == nil || to == nil {
		return nil, nil
	}
	if len(from.replicas)-len(to.replicas) > 1 {
		return from, to
	}
	if s.spreadOnly || s.view.Load == nil || len(from.replicas)-len(to.replicas) < 1 || from.load-to.load < 2 {
		return nil, nil
	}
	return from, to
}

func count(places []*place) (replicas int) {
	for _, p := range places {
		replicas += len(p.replicas)
	}
	return replicas
}

// busiest returns the place with the most of the service's tasks, then the most
// at all; nil where none has any.
func busiest(places []*place) *place {
	most := slices.MaxFunc(places, byLoad)
	if len(most.replicas) == 0 {
		return nil
	}
	return most
}

// emptiest returns the place with the fewest of the service's tasks, then the
// fewest at all, that takes one more of them; or nil.
func emptiest(sv *service, places []*place) *place {
	var least *place
	for _, p := range places {
		full := sv.want.MaxPerNode > 0 && len(p.replicas) >= sv.want.MaxPerNode || len(sv.want.Task.HostPorts) > 0 && len(p.replicas) > 0
		if !full && (least == nil || byLoad(p, least) < 0) {
			least = p
		}
	}
	return least
}

func byLoad(a, b *place) int {
	return cmp.Or(cmp.Compare(len(a.replicas), len(b.replicas)), cmp.Compare(a.load, b.load))
}

// giveUpMove takes a move back that has not ended well in time: the task that holds
// the replica stays.
func (s *changes) giveUpMove(st *replica) {
	goal := st.service.goal()
	keeper := s.keeper(st, goal)
	if keeper == nil || keeper.healthy() {
		return
	}
	if old := st.newest(func(t *task) bool { return t.staying() && t.healthy() && t.ID == keeper.Replaces && s.same(t, goal) }); old == nil {
		return
	}
	due := s.since(keeper.Created).Add(deadline(st.service))
	if s.now.Before(due) {
		s.ask(due)
		return
	}
	s.push(keeper, swarm.DesiredStop)
	s.happened("task", st, "did not become healthy on node "+string(keeper.Node)+" and was not moved")
}
