package spread

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Stateless reports whether a service's replicas can change nodes without leaving data behind, as long as
// nothing has written to their implicit volumes. The caller must check that.
func Stateless(service *swarm.Service) bool {
	named := slices.ContainsFunc(service.Task.Mounts, swarm.Mount.Named)
	return service.Mode == swarm.Replicated && !named && !service.WritesFolders()
}

// Search describes the moves that BestMove chooses from.
type Search struct {
	From    []*swarm.Node // nodes with a replica that may move
	To      []*swarm.Node
	Accepts func(from, to *swarm.Node) bool // may be expensive: it is asked about the best moves first

	Load      map[swarm.NodeID]int // tasks of all stacks; breaks ties
	EvensLoad bool                 // also allow a move that keeps the spread and evens out Load
}

// BestMove returns a move that improves the spread, from the most crowded node to the least crowded
// one, or nil. Its cost is linear in the number of nodes unless there is such a move.
func (l *Layout) BestMove(s Search) (from, to *swarm.Node) {
	if !s.EvensLoad && !l.Shared() {
		return nil, nil
	}
	sources, targets := l.classes(s.From), l.classes(s.To)
	for _, class := range sources {
		slices.SortStableFunc(class, func(a, b *swarm.Node) int { return cmp.Compare(s.Load[b.ID], s.Load[a.ID]) })
	}
	slices.SortStableFunc(sources, func(a, b []*swarm.Node) int { return l.compareLoaded(b[0], a[0], s.Load) })

	if from, to = l.firstMove(s, sources, targets, -1); from == nil && s.EvensLoad {
		return l.firstMove(s, sources, targets, 0)
	}
	return from, to
}

// firstMove returns the first accepted move for which CompareMove has the given result.
func (l *Layout) firstMove(s Search, sources, targets [][]*swarm.Node, order int) (from, to *swarm.Node) {
	for _, class := range sources {
		from = class[0]
		var candidates []*swarm.Node
		for _, nodes := range targets {
			if l.CompareMove(from, nodes[0]) == order && l.classOf(from) != l.classOf(nodes[0]) {
				candidates = append(candidates, nodes...)
			}
		}
		if order == 0 {
			candidates = slices.DeleteFunc(candidates, func(to *swarm.Node) bool { return s.Load[from.ID]-s.Load[to.ID] < 2 })
		}
		l.Add(from, -1)
		slices.SortFunc(candidates, func(a, b *swarm.Node) int { return cmp.Or(l.compareLoaded(a, b, s.Load), cmp.Compare(a.ID, b.ID)) })
		l.Add(from, +1)
		for _, to = range candidates {
			if s.Accepts(from, to) {
				return from, to
			}
		}
	}
	return nil, nil
}

func (l *Layout) compareLoaded(a, b *swarm.Node, load map[swarm.NodeID]int) int {
	return cmp.Or(l.Compare(a, b), cmp.Compare(load[a.ID], load[b.ID]))
}

// class is what nodes have in common that the spread cannot tell apart.
type class struct {
	domain   *domain // the smallest one
	replicas int
}

func (l *Layout) classOf(node *swarm.Node) class {
	d := &l.root
	for _, key := range l.keys {
		d = d.part(node, key)
	}
	return class{d, l.nodes[node.ID]}
}

// classes groups nodes by class, in the order of their first nodes.
func (l *Layout) classes(nodes []*swarm.Node) (groups [][]*swarm.Node) {
	index := make(map[class]int)
	for _, node := range nodes {
		c := l.classOf(node)
		at, known := index[c]
		if !known {
			at, index[c], groups = len(groups), len(groups), append(groups, nil)
		}
		groups[at] = append(groups[at], node)
	}
	return groups
}

// Shared reports whether two replicas share a node or a failure domain. Otherwise no move can improve
// the spread.
func (l *Layout) Shared() bool {
	for _, zone := range l.root.parts {
		if zone.replicas > 1 {
			return true
		}
	}
	for _, replicas := range l.nodes {
		if replicas > 1 {
			return true
		}
	}
	return false
}
