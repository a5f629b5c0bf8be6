package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

var codePathMTU = define(Definition{
	Code: "path-mtu", Kind: "NODE", Severity: Warning,
	Meaning: "Large packets between containers on two nodes are dropped, because a link has a smaller MTU.",
	Remedy:  "Raise the link's MTU, or give the network the MTU that the message names.",
})

// mtuProblems reports the networks whose packets do not fit through to one of their nodes. There is one
// problem for each node behind the smaller MTU.
func (s Snapshot) mtuProblems() (found []Problem) {
	if !s.mtusDiffer() {
		return nil
	}
	nodes := map[swarm.NodeID]swarm.OverlayMTU{}
	for _, node := range s.Nodes {
		if node.State == swarm.NodeReady && node.Description.MTU.Default > 0 {
			nodes[node.ID] = node.Description.MTU
		}
	}
	members := s.networkMembers()
	limits, networks := map[swarm.NodeID]int{}, map[swarm.NodeID][]string{}
	for _, network := range s.Networks {
		if node, limit := bottleneck(network, members[network.ID], nodes); node != "" {
			limits[node], networks[node] = min(cmp.Or(limits[node], limit), limit), append(networks[node], string(network.ID))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(limits)) {
		text := fmt.Sprintf("packets of more than %d bytes to or from it are dropped. Lower the MTU of network %s: "+
			"driver_opts: {com.docker.network.driver.mtu: %[1]d}", limits[id], FirstFew(networks[id]))
		found = append(found, Problem{Code: codePathMTU, Subject: s.Hostname(id), Text: text, Action: commandOnly("gitswarm network ls")})
	}
	return found
}

// mtusDiffer spares most clusters a pass over all tasks.
func (s Snapshot) mtusDiffer() bool {
	first := 0
	for i := range s.Nodes {
		mtu := &s.Nodes[i].Description.MTU
		if first = cmp.Or(first, mtu.Default); len(mtu.Paths) > 0 || mtu.Default != 0 && mtu.Default != first {
			return true
		}
	}
	return false
}

// networkMembers returns the nodes that run a task on each network.
func (s Snapshot) networkMembers() map[swarm.NetworkID]map[swarm.NodeID]bool {
	members := map[swarm.NetworkID]map[swarm.NodeID]bool{}
	for _, tasks := range s.Tasks {
		for _, task := range tasks {
			for _, address := range task.Addresses {
				if members[address.Network] == nil {
					members[address.Network] = map[swarm.NodeID]bool{}
				}
				if task.Status.State.Running() {
					members[address.Network][task.Node] = true
				}
			}
		}
	}
	return members
}

// bottleneck returns the node to which a network's largest packets do not get, and the MTU that would
// fit. A probed path counts even if one end has no task, because every node forwards published ports.
func bottleneck(network swarm.AllocatedNetwork, members map[swarm.NodeID]bool, nodes map[swarm.NodeID]swarm.OverlayMTU) (node swarm.NodeID, limit int) {
	usual := func(id swarm.NodeID) int {
		if network.Encrypted {
			return nodes[id].Encrypted
		}
		return nodes[id].Default
	}
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(members)), func(id swarm.NodeID) bool { return nodes[id].Default == 0 })
	for _, id := range ids {
		limit = max(limit, cmp.Or(network.MTU, usual(id)))
	}
	for _, id := range ids {
		if size := cmp.Or(network.MTU, usual(id)); size < limit {
			node, limit = id, size
		}
		for _, peer := range slices.Sorted(maps.Keys(nodes[id].Paths)) {
			if size := nodes[id].Paths[peer] - (nodes[id].Default - usual(id)); size < limit && nodes[peer].Default > 0 {
				if node, limit = peer, size; len(nodes[id].Paths) > len(nodes[peer].Paths) {
					node = id
				}
			}
		}
	}
	return node, limit
}
