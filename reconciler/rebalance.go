package reconciler

import (
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/internal/spread"
	"github.com/gitswarm/gitswarm/swarm"
)

// rebalanceWait is how long a service is left alone after a replica could not
// move: what stood in its way may go.
const rebalanceWait = 5 * time.Minute

const maxWaitDoublings = 6

// rebalance moves one replica of a stack that is wholly healthy to an emptier
// node, where that makes the spread better. It is the last thing that a step
// does, and it does it only where there is nothing else to do: so one replica
// moves at a time, and each is healthy before the next.
//
// Each move improves the spread of some set of replicas (spread.Layout.CompareMove), or leaves it as it
// is and lowers the sum of the squares of all tasks by node. So the moves end.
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

// isStateless reports whether a service's replicas can move without leaving data behind.
func (sv *service) isStateless() bool {
	hasData := func(t *task) bool { return t.Status.State.Live() && hasImplicitData(sv.want, t.Task) }
	return spread.Stateless(sv.want) && !slices.ContainsFunc(sv.replicas, func(r *replica) bool { return slices.ContainsFunc(r.tasks, hasData) })
}

// nextMove returns the replica that moves next, and the node that it moves to; where
// there is none, a move that failed lately, if that is why.
func (s *judgement) nextMove() (next *replica, to swarm.NodeID, failed *task) {
	for _, sv := range s.services {
		if sv.want == nil || sv.ends || !sv.isStateless() {
			continue
		}
		requested := sv.want.Rebalance || s.view.Record.Rebalance
		if !requested && !s.separates(sv) {
			continue
		}
		if f := s.failedMove(sv, requested); f != nil {
			failed = f
			continue
		}
		if next, to = s.betterPlace(sv, requested); next != nil {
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
		if spread.Stateless(&service) && !awaited(stack, service.Name) {
			names = append(names, service.Name)
		}
	}
	slices.Sort(names)
	return names
}

// failedMove returns a move of the service that failed lately, or nil. Without a request,
// each further failure doubles the wait.
func (s *judgement) failedMove(sv *service, requested bool) *task {
	for _, st := range sv.replicas {
		keeper := s.keeper(st, sv.goal())
		for _, t := range st.tasks {
			if keeper == nil || t.Replaces != keeper.ID || t.Status.State.Live() {
				continue
			}
			wait := rebalanceWait
			if !requested {
				wait <<= min(failedMoves(st, keeper)-1, maxWaitDoublings)
			}
			if again := t.Status.Since.Add(wait); s.now.Before(again) {
				s.ask(again)
				return t
			}
		}
	}
	return nil
}

// betterPlace returns the replica whose move to another node improves the spread of the service or of
// its group, and that node; nil where none does. A requested rebalance also evens out the load.
func (s *judgement) betterPlace(sv *service, requested bool) (*replica, swarm.NodeID) {
	search := spread.Search{Load: s.view.Load, EvensLoad: requested && !s.spreadOnly && s.view.Load != nil}
	layout, own := s.layout(sv)
	if !search.EvensLoad && !layout.Shared() {
		return nil, ""
	}
	for i := range s.nodes {
		if node := &s.nodes[i]; takes(node) {
			if search.To = append(search.To, node); len(own[node.ID]) > 0 {
				search.From = append(search.From, node)
			}
		}
	}
	last := func(node *swarm.Node) *replica { return own[node.ID][len(own[node.ID])-1] }
	search.Accepts = func(from, to *swarm.Node) bool {
		there := len(own[to.ID])
		full := sv.want.MaxPerNode > 0 && there >= sv.want.MaxPerNode || len(sv.want.Task.HostPorts) > 0 && there > 0
		if full || !Fits(sv.want, to) || !requested && !s.settled(to.ID) {
			return false
		}
		if s.view.HasRoom != nil && !s.view.HasRoom(sv.want, last(from).slot, to.ID) {
			s.ask(s.now.Add(roomRetry))
			return false
		}
		return true
	}
	from, to := layout.BestMove(search)
	if from == nil {
		return nil, ""
	}
	return last(from), to.ID
}

// layout returns where the replicas of a service and of its group are, and the service's own by node.
func (s *comparison) layout(sv *service) (*spread.Layout, map[swarm.NodeID][]*replica) {
	set := quorum.SpreadSet{Services: []string{sv.name}, Keys: sv.want.Spread}
	if s.view.Healthy != nil {
		set = quorum.SpreadSetOf(s.view.Healthy, sv.want)
	}
	layout, own := spread.NewLayout(set.Keys, set.Group), make(map[swarm.NodeID][]*replica)
	for _, peer := range s.services {
		if !slices.Contains(set.Services, peer.name) {
			continue
		}
		for _, st := range peer.replicas {
			if keeper := s.keeper(st, peer.goal()); keeper != nil && s.node(keeper.Node) != nil {
				if layout.Add(s.node(keeper.Node), 1); peer == sv {
					own[keeper.Node] = append(own[keeper.Node], st)
				}
			}
		}
	}
	return layout, own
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
