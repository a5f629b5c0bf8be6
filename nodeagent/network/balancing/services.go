package balancing

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/persistent"
	"github.com/gitswarm/gitswarm/swarm"
)

// address16 is an address as the tables of bpf/sockets.c have it: IPv6, or IPv4
// mapped into it.
type address16 [16]byte

func address16Of(a netip.Addr) address16 { return a.As16() }

func (p address16) addr() netip.Addr { return netip.AddrFrom16(p).Unmap() }

// What the tables of bpf/sockets.c hold. Fields are exported for the encoder.
type (
	heldMember struct {
		Container uint64 // cookie of its network namespace
		Network   address16
	}
	heldService struct {
		Network        address16
		Replicas, Turn uint32
		Bridge         [8]byte
	}
	heldChoice struct {
		Service address16
		Number  uint32
	}
	heldReplica struct{ Service, At address16 }
)

// virtualService is what a service has at its virtual address.
type virtualService struct {
	network  address16 // first address of the subnet
	bridge   [8]byte
	replicas []address16 // sorted; the zero address is one that is not known
	left     []address16 // replicas that went when no other was there: sockets may still be connected to them
}

// membersOf lists the containers' places on networks. cookies are those of their
// namespaces, by path.
func membersOf(cfg Config, cookies map[string]cookie) map[heldMember]bool {
	members, networks := map[heldMember]bool{}, virtualServicesByNetwork(cfg.Networks)
	for path, addresses := range cfg.Containers {
		for _, a := range addresses {
			n, known := networks[a.Network]
			if cookie := cookies[path].number; known && cookie != 0 {
				members[heldMember{cookie, n.network}] = true
			}
		}
	}
	return members
}

// virtualServicesOf lists the replicas behind each virtual address.
func virtualServicesOf(all []swarm.AssignedService, on []swarm.AssignedNetwork) map[address16]virtualService {
	services, networks := make(map[address16]virtualService, len(all)), virtualServicesByNetwork(on)
	for _, s := range all {
		for _, vip := range s.VIPs {
			ip, err := netip.ParseAddr(vip.IP)
			c, known := networks[vip.Network]
			if s.Mode == swarm.DNSRR || err != nil || !known {
				continue
			}
			c.replicas = replicasOn(vip.Network, s.Backends)
			services[address16Of(ip)] = c
		}
	}
	return services
}

// virtualServicesByNetwork are virtual services without replicas, by network.
func virtualServicesByNetwork(networks []swarm.AssignedNetwork) map[swarm.NetworkID]virtualService {
	all := map[swarm.NetworkID]virtualService{}
	for _, n := range networks {
		if subnet, err := netip.ParsePrefix(n.Subnet); err == nil {
			gateway, _ := netip.ParseAddr(n.Gateway)
			all[n.ID] = virtualService{network: address16Of(subnet.Masked().Addr()), bridge: bridgeAddress(subnet.Masked(), gateway)}
		}
	}
	return all
}

func replicasOn(network swarm.NetworkID, backends []swarm.Backend) []address16 {
	all := make([]address16, 0, len(backends))
	for _, b := range backends {
		for _, a := range b.Addresses {
			if ip, err := netip.ParseAddr(a.IP); err == nil && a.Network == network {
				all = append(all, address16Of(ip))
				break
			}
		}
	}
	slices.SortFunc(all, compareAddresses)
	return all
}

func compareAddresses(a, b address16) int { return bytes.Compare(a[:], b[:]) }

// bridgeAddress is a bridge's hardware address, and two unused bytes.
func bridgeAddress(subnet netip.Prefix, gateway netip.Addr) (b [8]byte) {
	if !gateway.IsValid() {
		gateway = subnet.Addr()
	}
	if gateway.Is4() {
		own := gateway.As4()
		copy(b[:], append([]byte{0x02, 0x67}, own[:]...))
	}
	return b
}

// entry is what a table is to hold for a key; nil is nothing.
type entry struct {
	table      string
	key, value any
}

// String is the command that would do it, but for the folder.
func (e entry) String() string {
	if e.value == nil {
		return fmt.Sprintf("bpftool map delete pinned %s key %s", e.table, octets(e.key))
	}
	return fmt.Sprintf("bpftool map update pinned %s key %s value %s", e.table, octets(e.key), octets(e.value))
}

func octets(v any) string {
	b, _ := binary.Append(nil, binary.NativeEndian, v) // all are of fixed size
	return "hex " + strings.TrimSpace(fmt.Sprintf("% x", b))
}

// unequal returns the services that are not in both lists at the same place, as
// most are that did not change.
func unequal(old, now []swarm.AssignedService) (gone, come []swarm.AssignedService) {
	for i := range max(len(old), len(now)) {
		if i < len(old) && i < len(now) && sameReplicas(old[i], now[i]) {
			continue
		}
		if i < len(old) {
			gone = append(gone, old[i])
		}
		if i < len(now) {
			come = append(come, now[i])
		}
	}
	return gone, come
}

func sameReplicas(a, b swarm.AssignedService) bool {
	if persistent.Same(a.VIPs, b.VIPs) && persistent.Same(a.Backends, b.Backends) && a.Mode == b.Mode {
		return true
	}
	return a.Mode == b.Mode && slices.Equal(a.VIPs, b.VIPs) &&
		slices.EqualFunc(a.Backends, b.Backends, func(a, b swarm.Backend) bool { return slices.Equal(a.Addresses, b.Addresses) })
}

// serviceChanges lists what makes the tables that hold have's services those of want.
// Sockets may connect between any two entries, and find a replica that is there.
func serviceChanges(want, have map[address16]virtualService) []entry {
	var all []entry
	for _, vip := range moved(want, have) {
		all = append(all, recast(vip, want[vip], have[vip])...)
		if _, stays := want[vip]; !stays {
			all = append(all, entry{table: "services", key: vip})
		}
	}
	return all
}

// memberChanges lists what makes the tables hold the wanted members.
func memberChanges(want, have map[heldMember]bool) []entry {
	var all []entry
	for member := range want {
		if !have[member] {
			all = append(all, entry{table: "seats", key: member, value: uint32(1)})
		}
	}
	for member := range have {
		if !want[member] {
			all = append(all, entry{table: "seats", key: member})
		}
	}
	return sortEntries(all)
}

func sortEntries(all []entry) []entry {
	slices.SortFunc(all, func(a, b entry) int { return strings.Compare(a.String(), b.String()) })
	return all
}

// moved returns the virtual addresses whose services differ, sorted.
func moved(want, have map[address16]virtualService) []address16 {
	var all []address16
	for vip, w := range want {
		h, there := have[vip]
		if !there || w.network != h.network || w.bridge != h.bridge || !slices.Equal(w.replicas, h.replicas) || len(w.replicas) > 0 && len(h.left) > 0 {
			all = append(all, vip)
		}
	}
	for vip := range have {
		if _, stays := want[vip]; !stays {
			all = append(all, vip)
		}
	}
	slices.SortFunc(all, compareAddresses)
	return all
}

// recast replaces a service's replicas: those that come are known before anybody
// is led to them, and those that go are forgotten after.
func recast(vip address16, w, h virtualService) []entry {
	var all []entry
	for i, replica := range w.replicas {
		if !slices.Contains(h.replicas, replica) {
			all = append(all, entry{table: "replicas", key: heldReplica{vip, replica}, value: uint32(0)})
		}
		if i >= len(h.replicas) || h.replicas[i] != replica {
			all = append(all, entry{table: "choices", key: heldChoice{vip, uint32(i)}, value: replica})
		}
	}
	all = append(all, entry{table: "services", key: vip,
		value: heldService{Network: w.network, Replicas: uint32(len(w.replicas)), Bridge: w.bridge}})
	for i := len(w.replicas); i < len(h.replicas); i++ {
		all = append(all, entry{table: "choices", key: heldChoice{vip, uint32(i)}})
	}
	if len(w.replicas) == 0 && w.network != (address16{}) {
		return all // see virtualService.left
	}
	for _, replica := range slices.Concat(h.replicas, h.left) {
		if !slices.Contains(w.replicas, replica) && replica != (address16{}) {
			all = append(all, entry{table: "replicas", key: heldReplica{vip, replica}})
		}
	}
	return all
}

// follow makes held, which the tables of have's services hold, those of want.
func follow(held, want, have map[address16]virtualService) {
	for vip := range have {
		delete(held, vip)
	}
	for vip, w := range want {
		if h := have[vip]; len(w.replicas) == 0 {
			w.left = slices.DeleteFunc(slices.Concat(h.replicas, h.left), func(p address16) bool { return p == address16{} })
		}
		held[vip] = w
	}
}

// assemble is the inverse of recast. What belongs to no service is to be removed.
func assemble(services map[address16]heldService, choices map[heldChoice]address16, replicas map[heldReplica]uint32) (virtualServices map[address16]virtualService, stray []entry) {
	virtualServices = make(map[address16]virtualService, len(services))
	most := len(choices) + 1 // whatever a service says that it has
	for vip, s := range services {
		c := virtualService{network: s.Network, bridge: s.Bridge, replicas: make([]address16, min(int(s.Replicas), most))}
		for i := range c.replicas {
			choice := heldChoice{vip, uint32(i)}
			if _, known := replicas[heldReplica{vip, choices[choice]}]; known {
				c.replicas[i] = choices[choice]
			}
			delete(choices, choice)
		}
		virtualServices[vip] = c
	}
	for replica := range replicas {
		c, there := virtualServices[replica.Service]
		switch {
		case !there:
			stray = append(stray, entry{table: "replicas", key: replica})
		case !slices.Contains(c.replicas, replica.At):
			c.left = append(c.left, replica.At)
			virtualServices[replica.Service] = c
		}
	}
	for choice := range choices {
		stray = append(stray, entry{table: "choices", key: choice})
	}
	return virtualServices, sortEntries(stray)
}
