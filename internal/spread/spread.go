// Package spread defines when one arrangement of a set of replicas is better than another.
// The scheduler, rebalancing and status share this definition. It knows nothing about
// capacity or load, and moves nothing.
package spread

import (
	"cmp"

	"github.com/gitswarm/gitswarm/swarm"
)

// Layout counts the replicas of one set by failure domain and by node. Nodes that lack a label
// form one domain.
type Layout struct {
	keys  []string
	group bool
	root  domain
	nodes map[swarm.NodeID]int
}

type domain struct {
	replicas int
	parts    map[string]*domain // by the value of the next key
}

// NewLayout returns an empty layout. The arguments are those of a quorum.SpreadSet.
func NewLayout(keys []string, group bool) *Layout {
	return &Layout{keys: keys, group: group, nodes: make(map[swarm.NodeID]int)}
}

// Add counts replicas on a node. A negative number removes them.
func (l *Layout) Add(node *swarm.Node, replicas int) {
	l.nodes[node.ID] += replicas
	d := &l.root
	for _, key := range l.keys {
		d = d.part(node, key)
		d.replicas += replicas
	}
}

func (d *domain) part(node *swarm.Node, key string) *domain {
	value, _ := swarm.NodeValue(*node, key)
	part := d.parts[value]
	if part == nil {
		if d.parts == nil {
			d.parts = make(map[string]*domain)
		}
		part = new(domain)
		d.parts[value] = part
	}
	return part
}

// On returns the number of replicas on a node.
func (l *Layout) On(node swarm.NodeID) int { return l.nodes[node] }

// Compare returns a negative number if one more replica is better placed on a than on b, a positive
// number if it is worse, and zero if the spread is the same.
func (l *Layout) Compare(a, b *swarm.Node) int {
	byNode := cmp.Compare(l.nodes[a.ID], l.nodes[b.ID])
	if l.group && byNode != 0 {
		return byNode
	}
	x, y := &l.root, &l.root
	for _, key := range l.keys {
		if x, y = x.part(a, key), y.part(b, key); x.replicas != y.replicas {
			return cmp.Compare(x.replicas, y.replicas)
		}
	}
	return byNode
}

// CompareMove is Compare for a replica that is counted on from: it is negative if moving the replica
// improves the spread. Such a move lowers the sum of the squared counts at the first level that it
// changes, so a sequence of them ends.
func (l *Layout) CompareMove(from, to *swarm.Node) int {
	l.Add(from, -1)
	defer l.Add(from, +1)
	return l.Compare(to, from)
}
