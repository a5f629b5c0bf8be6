package scheduler

import (
	"cmp"
	"container/heap"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// branch is nodes that agree on the first keys of a spread. Its parts agree on
// one key more.
type branch struct {
	nodes ranks
	value string
	parts []*branch // by value; none in a leaf
	part  []int32   // by rank of a node here: its place in parts
}

// tree returns the nodes, branched by the keys of a spread. A node that lacks
// a label is in the branch of the empty value.
func (c *Cluster) tree(spread []string) *branch {
	key := strings.Join(spread, "\x00")
	if known := c.trees[key]; known != nil {
		return known
	}
	root := &branch{nodes: newRanks(len(c.order))}
	for rank := range c.order {
		root.nodes.add(rank)
	}
	c.split(root, spread)
	if len(c.trees) >= matchesKept {
		clear(c.trees)
	}
	c.trees[key] = root
	return root
}

func (c *Cluster) split(b *branch, spread []string) {
	if len(spread) == 0 {
		return
	}
	parts := make(map[string]*branch)
	values := make([]string, len(c.order))
	for rank, r := range c.order {
		if !b.nodes.has(rank) {
			continue
		}
		value, _ := swarm.NodeValue(r.node, spread[0])
		if parts[value] == nil {
			parts[value] = &branch{nodes: newRanks(len(c.order)), value: value}
			b.parts = append(b.parts, parts[value])
		}
		parts[value].nodes.add(rank)
		values[rank] = value
	}

	slices.SortFunc(b.parts, func(a, b *branch) int { return cmp.Compare(a.value, b.value) })
	places := make(map[string]int32, len(b.parts))
	for i, part := range b.parts {
		places[part.value] = int32(i)
		c.split(part, spread[1:])
	}
	b.part = make([]int32, len(c.order))
	for rank, value := range values {
		b.part[rank] = places[value] // of a node that is not here, nobody asks
	}
}

// openNodes are nodes that a search may use: those that are open, branch by branch.
type openNodes struct {
	search *search
	open   ranks // nodes that have not refused
	fresh  ranks // of these, those without a task of the service
	root   *branchState
}

// branchState is a branch as a search uses it.
type branchState struct {
	*branch
	tasks int           // of the service, on nodes that keep them
	parts []branchState // of the branch's; nil until they are looked at
	spent bool          // none of its nodes is open
	used  *nodeHeap     // of a leaf without fresh nodes: those with tasks of the service
}

func newOpenNodes(s *search, open ranks) *openNodes {
	g := &openNodes{search: s, open: open, fresh: slices.Clone(open)}
	g.root = &branchState{branch: s.cluster.tree(s.wanted.Spread)}
	branched := len(s.wanted.Spread) > 0
	for r, tasks := range s.cluster.services[s.wanted.Service] {
		if r.known {
			g.fresh.drop(r.rank)
		}
		if branched && r.keepsTasks() {
			g.root.count(r.rank, tasks)
		}
	}
	return g
}

// partStates returns the branch states of the branch's parts.
func (l *branchState) partStates() []branchState {
	if l.parts == nil {
		l.parts = make([]branchState, len(l.branch.parts))
		for i, part := range l.branch.parts {
			l.parts[i].branch = part
		}
	}
	return l.parts
}

func (l *branchState) count(rank, tasks int) {
	l.tasks += tasks
	if len(l.branch.parts) > 0 {
		l.partStates()[l.part[rank]].count(rank, tasks)
	}
}

// fewest returns the part with the fewest tasks that is not spent, or nil.
func (l *branchState) fewest() *branchState {
	var best *branchState
	for i := range l.partStates() {
		if part := &l.parts[i]; !part.spent && (best == nil || part.tasks < best.tasks) {
			best = part
		}
	}
	return best
}

// next returns the best node that takes one more task, or nil. It counts that task.
func (g *openNodes) next() *nodeUsage {
	r := g.in(g.root)
	if r != nil {
		g.fresh.drop(r.rank)
		g.root.count(r.rank, 1)
	}
	return r
}

// in returns the best node of a branch, or nil.
func (g *openNodes) in(l *branchState) *nodeUsage {
	if len(l.branch.parts) == 0 {
		return g.leaf(l)
	}
	for part := l.fewest(); part != nil; part = l.fewest() {
		if r := g.in(part); r != nil {
			return g.breakTie(l, part, r)
		}
	}
	l.spent = true
	return nil
}

// breakTie returns r, the best node of a part, unless a part with as many tasks has one with a better
// spread at the levels below.
func (g *openNodes) breakTie(l, part *branchState, r *nodeUsage) *nodeUsage {
	if part.tasks == 0 || len(part.parts) > 0 && part.partOf(r).tasks == 0 || g.fresh.has(r.rank) && len(part.parts) == 0 {
		return r // nothing is better
	}
	for i := range l.parts {
		if other := &l.parts[i]; other != part && !other.spent && other.tasks == part.tasks {
			if o := g.in(other); o != nil && g.compare(other, o, part, r) < 0 {
				part, r = other, o
			}
		}
	}
	return r
}

// compare is spread.Layout.Compare for node x of branch a and node y of branch b.
func (g *openNodes) compare(a *branchState, x *nodeUsage, b *branchState, y *nodeUsage) int {
	for len(a.branch.parts) > 0 {
		if a, b = a.partOf(x), b.partOf(y); a.tasks != b.tasks {
			return cmp.Compare(a.tasks, b.tasks)
		}
	}
	here := g.search.cluster.services[g.search.wanted.Service]
	return cmp.Compare(here[x], here[y])
}

func (l *branchState) partOf(r *nodeUsage) *branchState { return &l.partStates()[l.part[r.rank]] }

// leaf returns the best node of a leaf: one without tasks of the service while
// there is any, else the one with the fewest.
func (g *openNodes) leaf(l *branchState) *nodeUsage {
	for l.used == nil {
		rank := g.search.cluster.levels.first(g.fresh, l.nodes)
		if rank < 0 {
			l.used = g.occupied(l)
			break
		}
		if r := g.search.cluster.order[rank]; g.takes(r) {
			return r
		}
	}
	for l.used.Len() > 0 {
		heap.Fix(l.used, 0) // it may have been taken since
		if r := l.used.nodes[0]; g.takes(r) {
			return r
		}
		heap.Pop(l.used)
	}
	l.spent = true
	return nil
}

// takes asks whether a node takes one more task. If not, it is not asked again.
func (g *openNodes) takes(r *nodeUsage) bool {
	if g.search.demand.lacks(r, g.search.holding(r)).text == "" {
		return true
	}
	g.open.drop(r.rank)
	g.fresh.drop(r.rank)
	return false
}

// nodeHeap is the nodes that have tasks of one service: a heap, the best on top.
type nodeHeap struct {
	nodes   []*nodeUsage
	service taskCounts
}

// occupied returns the open nodes of a leaf that have tasks of the service.
func (g *openNodes) occupied(l *branchState) *nodeHeap {
	c := &nodeHeap{service: g.search.cluster.services[g.search.wanted.Service]}
	for r := range c.service {
		if r.known && g.open.has(r.rank) && l.nodes.has(r.rank) {
			c.nodes = append(c.nodes, r)
		}
	}
	heap.Init(c)
	return c
}

// Len implements heap.Interface.
func (c *nodeHeap) Len() int { return len(c.nodes) }

// Less implements heap.Interface.
func (c *nodeHeap) Less(i, j int) bool {
	a, b := c.nodes[i], c.nodes[j]
	return cmp.Or(
		cmp.Compare(c.service[a], c.service[b]),
		cmp.Compare(a.tasks, b.tasks),
		cmp.Compare(a.rank, b.rank)) < 0
}

// Swap implements heap.Interface.
func (c *nodeHeap) Swap(i, j int) { c.nodes[i], c.nodes[j] = c.nodes[j], c.nodes[i] }

// Push implements heap.Interface. Nothing is pushed: nodes only fill up.
func (c *nodeHeap) Push(r any) { c.nodes = append(c.nodes, r.(*nodeUsage)) }

// Pop implements heap.Interface.
func (c *nodeHeap) Pop() any {
	last := c.nodes[len(c.nodes)-1]
	c.nodes = c.nodes[:len(c.nodes)-1]
	return last
}
