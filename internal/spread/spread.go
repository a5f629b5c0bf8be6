// Package spread defines which replicas are kept apart, and when one arrangement of them is better
// than another. The scheduler, rebalancing and status share this definition. It knows nothing about
// capacity or load, and moves nothing.
package spread

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/swarm"
)

// ZoneKey is the failure domain of a group that has no placement preferences.
const ZoneKey = "node.labels.zone"

// Set is the services whose replicas are kept apart from each other.
type Set struct {
	Services []string // in the stack's order
	Keys     []string // failure domains, from the largest to the smallest

	// Group is set for a quorum group and for services that look like one. Different nodes then
	// matter more than different zones: a node fails far more often, and every reboot takes one away.
	Group bool
}

// SetOf returns the set that a service of the stack belongs to. The members of a group share the
// preferences of the first one that has any, so that they agree on what is better.
func SetOf(stack *swarm.Stack, service *swarm.Service) Set {
	var lookAlikes []string
	if service.Quorum == "" {
		if lookAlikes = lookAlikesOf(stack, service); lookAlikes == nil {
			return Set{Services: []string{service.Name}, Keys: service.Spread}
		}
	}
	set := Set{Group: true}
	for i := range stack.Services {
		member := &stack.Services[i]
		if service.Quorum != "" && member.Quorum == service.Quorum || slices.Contains(lookAlikes, member.Name) {
			set.Services = append(set.Services, member.Name)
			if len(set.Keys) == 0 {
				set.Keys = member.Spread
			}
		}
	}
	if len(set.Keys) == 0 {
		set.Keys = []string{ZoneKey}
	}
	return set
}

func lookAlikesOf(stack *swarm.Stack, service *swarm.Service) []string {
	if service.Replicas != 1 {
		return nil
	}
	for _, names := range quorum.Candidates(stack) {
		if slices.Contains(names, service.Name) {
			return names
		}
	}
	return nil
}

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

// NewLayout returns an empty layout. The arguments are those of a Set.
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
