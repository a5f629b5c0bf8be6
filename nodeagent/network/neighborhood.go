package network

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/persistent"
	"github.com/gitswarm/gitswarm/swarm"
)

// neighborhood says which containers are on other nodes. The next one is made of
// it by the neighbors that changed.
type neighborhood struct {
	member    map[swarm.NetworkID]*stations4
	others    map[swarm.NodeID]netip.Addr
	neighbors []swarm.Neighbor
	tangled   bool // two neighbors have an address: nobody knows what is left if one goes
}

func byTask(a, b swarm.Neighbor) int { return cmp.Compare(a.Task, b.Task) }

func (h *neighborhood) next(others map[swarm.NodeID]netip.Addr, neighbors []swarm.Neighbor) *neighborhood {
	if h == nil || h.tangled || !maps.Equal(h.others, others) || !slices.IsSortedFunc(neighbors, byTask) {
		return newNeighborhood(others, neighbors)
	}
	made := &neighborhood{member: maps.Clone(h.member), others: others, neighbors: neighbors}
	for id, stations := range made.member {
		made.member[id] = stations.Fork()
	}
	gone, come := persistent.Changed(h.neighbors, neighbors, byTask, sameNeighbor)
	for _, neighbor := range gone {
		made.each(neighbor, func(stations *stations4, ip, _ netip.Addr) { stations.Remove(ip) })
	}
	for _, neighbor := range come {
		made.each(neighbor, made.add)
	}
	if made.tangled {
		return newNeighborhood(others, neighbors)
	}
	return made
}

func newNeighborhood(others map[swarm.NodeID]netip.Addr, neighbors []swarm.Neighbor) *neighborhood {
	h := &neighborhood{member: map[swarm.NetworkID]*stations4{}, others: others, neighbors: neighbors}
	h.tangled = !slices.IsSortedFunc(neighbors, byTask)
	for _, neighbor := range neighbors {
		h.each(neighbor, h.add)
	}
	return h
}

func (h *neighborhood) add(stations *stations4, ip, via netip.Addr) {
	_, there := stations.Get(ip)
	h.tangled = h.tangled || there
	stations.Set(ip, via)
}

// each calls do for each of a neighbor's addresses that this node can reach.
func (h *neighborhood) each(neighbor swarm.Neighbor, do func(stations *stations4, ip, via netip.Addr)) {
	via, known := h.others[neighbor.Node]
	for _, address := range neighbor.Addresses {
		ip, err := netip.ParseAddr(address.IP)
		if !known || err != nil || !ip.Is4() {
			continue
		}
		if h.member[address.Network] == nil {
			h.member[address.Network] = new(stations4)
		}
		do(h.member[address.Network], ip, via)
	}
}

func sameNeighbor(a, b swarm.Neighbor) bool {
	return a.Node == b.Node && a.Service == b.Service && slices.Equal(a.Addresses, b.Addresses)
}
