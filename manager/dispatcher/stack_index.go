package dispatcher

import (
	"maps"
	"reflect"

	"github.com/gitswarm/gitswarm/swarm"
)

// stackIndex holds what each stack contributes to the nodes' assignments. It is indexed in both
// directions, so finding a node's stacks or a stack's nodes needs no full scan.
type stackIndex struct {
	parts    map[swarm.StackName]stackParts
	onNode   map[swarm.NodeID]map[swarm.StackName]bool    // stacks with tasks on the node
	nodes    map[swarm.NetworkID]map[swarm.NodeID]int     // per node, the number of stacks with tasks on the network
	usedBy   map[swarm.NetworkID]map[swarm.StackName]bool // stacks that own the network or have a service on it
	ports    map[swarm.StackName]bool                     // stacks that publish ports on every node
	draining map[swarm.StackName]bool                     // stacks with tasks draining from the load balancers
}

func newStackIndex() stackIndex {
	return stackIndex{
		parts:    make(map[swarm.StackName]stackParts),
		onNode:   make(map[swarm.NodeID]map[swarm.StackName]bool),
		nodes:    make(map[swarm.NetworkID]map[swarm.NodeID]int),
		usedBy:   make(map[swarm.NetworkID]map[swarm.StackName]bool),
		ports:    make(map[swarm.StackName]bool),
		draining: make(map[swarm.StackName]bool),
	}
}

// affected is the set of nodes that a change to a stack affects.
type affected struct {
	allNodes bool
	nodes    map[swarm.NodeID]bool
	moved    map[swarm.NodeID]map[swarm.StackName]bool // nodes that joined or left a network, with the stacks that use it
	batched  bool                                      // see canBatch
}

// replace updates the index entry of a stack. It returns the nodes that the old or the new entry
// affects, or no nodes if nothing changed.
func (b *stackIndex) replace(stack swarm.StackName, s stackParts) affected {
	old, had := b.parts[stack]
	rest := s
	rest.services = old.services // DeepEqual skips identical slices
	onlyServices := had && reflect.DeepEqual(old, rest)
	if onlyServices && reflect.DeepEqual(old.services, s.services) {
		return affected{}
	}
	c := affected{nodes: make(map[swarm.NodeID]bool), moved: make(map[swarm.NodeID]map[swarm.StackName]bool)}
	c.batched = onlyServices && canBatch(old.services, s.services)
	b.addAffected(&c, old)
	b.remove(stack, old)
	if len(s.tasks) > 0 || len(s.services) > 0 || len(s.networks) > 0 {
		b.add(stack, s)
	}
	b.addAffected(&c, s)
	b.addMoved(&c, old, s, 0)
	b.addMoved(&c, s, old, 1)
	return c
}

// addAffected adds the nodes that run a stack's tasks or share one of its networks. If the stack
// publishes ports or routes, it adds all nodes.
func (b *stackIndex) addAffected(c *affected, s stackParts) {
	c.allNodes = c.allNodes || s.publishes()
	for node := range s.tasks {
		c.nodes[node] = true
	}
	for network := range s.networkIDs() {
		for node := range b.nodes[network] {
			c.nodes[node] = true
		}
	}
}

// addMoved records the nodes that joined or left a network, together with the stacks that use that
// network. It compares two versions of one stack and finds the networks that a node is on only in
// the first.
//
// The node may also be on such a network through other stacks. It is therefore recorded only if the
// number of its stacks on the network equals the last argument: 0 to detect leaving, 1 to detect
// joining.
func (b *stackIndex) addMoved(c *affected, version, other stackParts, stacks int) {
	for node, tasks := range version.tasks {
		retained := networksOf(other.tasks[node])
		for network := range networksOf(tasks) {
			if retained[network] || b.nodes[network][node] != stacks {
				continue
			}
			for stack := range b.usedBy[network] {
				addTo(c.moved, node, stack)
			}
		}
	}
}

func (b *stackIndex) add(stack swarm.StackName, s stackParts) {
	b.parts[stack] = s
	for node, tasks := range s.tasks {
		addTo(b.onNode, node, stack)
		for network := range networksOf(tasks) {
			if b.nodes[network] == nil {
				b.nodes[network] = make(map[swarm.NodeID]int)
			}
			b.nodes[network][node]++
		}
	}
	for network := range s.networkIDs() {
		addTo(b.usedBy, network, stack)
	}
	if s.publishes() {
		b.ports[stack] = true
	}
	if len(s.draining) > 0 {
		b.draining[stack] = true
	}
}

func (b *stackIndex) remove(stack swarm.StackName, s stackParts) {
	delete(b.parts, stack)
	delete(b.ports, stack)
	delete(b.draining, stack)
	for node, tasks := range s.tasks {
		removeFrom(b.onNode, node, stack)
		for network := range networksOf(tasks) {
			if b.nodes[network][node]--; b.nodes[network][node] == 0 {
				removeFrom(b.nodes, network, node)
			}
		}
	}
	for network := range s.networkIDs() {
		removeFrom(b.usedBy, network, stack)
	}
}

func addTo[K, V comparable](m map[K]map[V]bool, key K, value V) {
	if m[key] == nil {
		m[key] = make(map[V]bool)
	}
	m[key][value] = true
}

func removeFrom[K, V comparable, X any](m map[K]map[V]X, key K, value V) {
	delete(m[key], value)
	if len(m[key]) == 0 {
		delete(m, key)
	}
}

// isOn returns a function that reports whether node has tasks on a network.
func (b *stackIndex) isOn(node swarm.NodeID) func(swarm.NetworkID) bool {
	return func(network swarm.NetworkID) bool { return b.nodes[network][node] > 0 }
}

// stacksFor returns the stacks that are part of a node's assignment.
func (b *stackIndex) stacksFor(node swarm.NodeID) map[swarm.StackName]bool {
	stacks := maps.Clone(b.ports)
	maps.Copy(stacks, b.onNode[node])
	for stack := range b.onNode[node] {
		for network := range networksOf(b.parts[stack].tasks[node]) {
			maps.Copy(stacks, b.usedBy[network])
		}
	}
	return stacks
}

// publishes reports whether any service in the stack exposes ports or routes on every node.
func (s stackParts) publishes() bool {
	for i := range s.services {
		if s.services[i].isExposed() {
			return true
		}
	}
	return false
}

// networkIDs returns the networks that the stack owns or has services on.
func (s stackParts) networkIDs() map[swarm.NetworkID]bool {
	networks := make(map[swarm.NetworkID]bool)
	for _, network := range s.networks {
		networks[network.ID] = true
	}
	for i := range s.services {
		maps.Copy(networks, s.services[i].on)
	}
	return networks
}
