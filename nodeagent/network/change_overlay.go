package network

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/persistent"
)

// addTunnel adds a VXLAN link that has nothing behind it yet.
type addTunnel struct {
	name string
	link link
}

func (c addTunnel) String() string {
	s := fmt.Sprintf("ip link add %s mtu %d up", c.name, c.link.MTU)
	if c.link.MAC != "" {
		s += " address " + c.link.MAC
	}
	if c.link.Master != "" {
		s += " master " + c.link.Master
	}
	s += fmt.Sprintf(" type vxlan id %d local %s dstport %d nolearning", c.link.VNI, c.link.Local.Addr(), c.link.Local.Port())
	if c.link.Master != "" {
		s += " proxy"
	}
	return s
}

func (c addTunnel) on(w kernelState, space string) {
	made := c.link
	made.Stations, made.Neighbors, made.IPv6 = nil, nil, false
	w.space(space).Links[c.name] = made
}

// station is an address behind a tunnel, on the node at via.
type station struct{ address, via netip.Addr }

// addStations tells a tunnel what is behind it: how to answer ARP for it, which
// node has it, and, where the tunnel is a bridge's port, that it is there.
type addStations struct {
	tunnel   string
	link     link
	stations []station
}

func (c addStations) String() string {
	var lines []string
	for _, s := range c.stations {
		lines = append(lines,
			fmt.Sprintf("ip neigh replace %s lladdr %s dev %s nud permanent", s.address, mac(s.address), c.tunnel),
			fmt.Sprintf("bridge fdb replace %s dev %s dst %s self permanent", mac(s.address), c.tunnel, s.via))
		if c.link.Master != "" {
			lines = append(lines, fmt.Sprintf("bridge fdb replace %s dev %s master static", mac(s.address), c.tunnel))
		}
	}
	return strings.Join(lines, "\n")
}

func (c addStations) on(w kernelState, space string) {
	l := w.space(space).Links[c.tunnel]
	l.Stations = l.Stations.Fork()
	for _, s := range c.stations {
		l.Stations.Set(s.address, s.via)
	}
	l.Stations = persistent.Reuse(l.Stations, c.link.Stations)
	w.space(space).Links[c.tunnel] = l
}

type delStations struct {
	tunnel   string
	link     link
	stations []station
}

func (c delStations) String() string {
	var lines []string
	for _, s := range c.stations {
		lines = append(lines, fmt.Sprintf("ip neigh del %s dev %s", s.address, c.tunnel),
			fmt.Sprintf("bridge fdb del %s dev %s", mac(s.address), c.tunnel))
	}
	return strings.Join(lines, "\n")
}

func (c delStations) on(w kernelState, space string) {
	l := w.space(space).Links[c.tunnel]
	l.Stations = l.Stations.Fork()
	for _, s := range c.stations {
		l.Stations.Remove(s.address)
	}
	l.Stations = persistent.Reuse(l.Stations, c.link.Stations)
	w.space(space).Links[c.tunnel] = l
}

// newStations lists what a tunnel has to be told.
func newStations(tunnel string, want link, have *stations4) []change {
	_, come := persistent.Differences(want.Stations, have)
	if len(come) == 0 {
		return nil
	}
	return []change{addStations{tunnel, want, stationsOf(come)}}
}

// staleStations lists what is behind a tunnel no more.
func staleStations(tunnel string, want link, have *stations4) []change {
	gone, _ := persistent.Differences(want.Stations, have)
	gone = slices.DeleteFunc(gone, func(e persistent.Entry[netip.Addr, netip.Addr]) bool {
		_, stays := want.Stations.Get(e.Key)
		return stays
	})
	if len(gone) == 0 {
		return nil
	}
	return []change{delStations{tunnel, want, stationsOf(gone)}}
}

// stationsOf puts entries into the order of their addresses.
func stationsOf(entries []persistent.Entry[netip.Addr, netip.Addr]) []station {
	all := make([]station, len(entries))
	for i, e := range entries {
		all[i] = station{e.Key, e.Value}
	}
	slices.SortFunc(all, func(a, b station) int { return a.address.Compare(b.address) })
	return all
}

// diffGone lists what has led to other nodes and leads nowhere now: stations,
// peers, routes, the mesh, conduits.
func diffGone(want, have *space) []change {
	var all []change
	for _, name := range sorted(want.Links) {
		all = append(all, staleStations(name, want.Links[name], have.Links[name].Stations)...)
		all = append(all, staleNeighbors(name, want.Links[name].Neighbors, have.Links[name].Neighbors)...)
		all = append(all, stalePeers(name, want.Links[name], have.Links[name])...)
	}
	all = append(all, staleRoutes(want, have)...)
	for _, name := range sorted(have.Links) {
		if _, stays := want.Links[name]; !stays && have.Links[name].between() {
			all = append(all, delLink{name})
		}
	}
	return all
}
