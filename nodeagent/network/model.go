package network

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/persistent"
	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
)

// kernelState is what the kernel holds of one daemon: the host's namespace under the
// name "" and one for each container. It is wanted, or it was observed.
type kernelState map[string]*space

// space is what one network namespace holds.
type space struct {
	Links      map[string]link                   // by name
	Default    netip.Addr                        // where the default route leads; zero means there is none
	Default6   netip.Addr                        // likewise, of IPv6
	Forwarding bool                              // of the host alone
	Zones      bool                              // of the host alone: connections can have a zone in one direction
	Alone4     bool                              // of the host alone: its kernel has no IPv6
	Forward6   bool                              // of the host alone: it passes IPv6 on
	Foreign    map[string]foreign                // of the host alone: links that are not ours
	Loopback   []netip.Prefix                    // of the host alone: the addresses of lo
	Routes     map[route]hop                     // of the host alone: to other nodes
	Rules      map[pick]uint32                   // of the host alone: the routing table for each pick
	Forwarded  map[netip.AddrPort]netip.AddrPort // of the host alone, and never observed: see forwarder
	Table      *table                            // of family ip; nil means there is none
	Table6     *table                            // of family ip6
	Frames     *table                            // of the host alone, of family bridge: what containers may send

	ClosedUplink string // of the host alone, and only observed: see closedUplink
	CloseWait    int    // likewise: see closeWait

	laid laid // of a container alone: what its tables are known to match
}

// laid is all that a container's tables depend on.
type laid struct {
	table  *table // without the resolver's ports
	table6 *table
	ports  dns.Ports
}

// link is a network device.
type link struct {
	Kind      string // "bridge", "veth", "vxlan", "wireguard" or gateKind
	Alias     string
	MAC       string // empty means any
	MTU       int    // bytes
	Master    string // the bridge that it is a port of
	Up        bool
	Hairpin   bool           // a bridge port that frames may leave by after they came in by it
	Addresses []netip.Prefix // sorted
	Proxy     bool           // a bridge that answers ARP for what is routed elsewhere
	Strict    bool           // a bridge that passes no frame by its rules
	Echo      int            // a bridge that answers pings to virtual addresses, by the program with this number; also the gate, see mayFragmentMark
	IPv6      bool           // it is on
	Drifted   bool           // one of its sysctls has another value; only observed

	VNI       uint32         // of a tunnel, as all that follows
	Local     netip.AddrPort // where its packets come from, and the port that they go to everywhere
	Stations  *stations4     // what is behind it, and on which node; zero means that a part of the entry is missing
	Neighbors neighbors6     // IPv6 addresses behind it

	Key     string          // public, of a conduit, as all that follows; empty means that it has none yet
	KeyFile string          // where the private one is; not observed
	Port    uint16          // where it listens
	Peers   map[string]peer // other nodes, by their public keys
}

// peer is a node at the other end of a conduit.
type peer struct {
	Endpoint netip.AddrPort
	Allowed  []netip.Prefix // what may come from there, and goes there; sorted
	First    bool           // it begins to talk; not observed
	Alive    bool           // it has answered lately, wherever it is; only observed
}

// foreign is a link of the host that belongs to somebody else.
type foreign struct {
	MTU       int
	Addresses []netip.Prefix
}

// table is an nftables table. Its words are those of nft(8).
type table struct {
	Sets   map[string]set
	Chains map[string]chain
}

// set is a set, or a map if Value is not empty.
type set struct {
	Key      []string  // types that are concatenated
	Value    []string  // likewise
	Elements *elements // key to value, or to ""
}

// elements are shared by all tables that have the same: what changes some forks them.
type elements = persistent.Map[string, string]

// chain is a base chain if Hook is set.
type chain struct {
	Type, Hook string
	Priority   int
	Rules      []rule
}

func newSpace() *space { return &space{Links: map[string]link{}} }

func newTable() *table { return &table{Sets: map[string]set{}, Chains: map[string]chain{}} }

// clone copies what changes are done to.
func (t *table) clone() *table {
	if t == nil {
		return nil
	}
	made := &table{Sets: maps.Clone(t.Sets), Chains: maps.Clone(t.Chains)}
	for name, s := range made.Sets {
		s.Elements = s.Elements.Fork()
		made.Sets[name] = s
	}
	return made
}

// share has s keep what another one has in place of its own where it is the same:
// tens of thousands of elements and stations.
func (s *space) share(other *space) {
	if other == nil {
		return
	}
	for name, l := range s.Links {
		l.Stations = persistent.Reuse(l.Stations, other.Links[name].Stations)
		s.Links[name] = l
	}
	if s.Table == nil || other.Table == nil {
		return
	}
	for name, set := range s.Table.Sets {
		set.Elements = persistent.Reuse(set.Elements, other.Table.Sets[name].Elements)
		s.Table.Sets[name] = set
	}
}

// space returns the one of that name, new if need be.
func (w kernelState) space(name string) *space {
	if w[name] == nil {
		w[name] = newSpace()
	}
	return w[name]
}

// gateway is where the space has its default route of that family.
func (s *space) gateway(f family) *netip.Addr {
	if f.name == ip6.name {
		return &s.Default6
	}
	return &s.Default
}

// tableOf is the host's table of a family, and families are those that it has one of.
func (s *space) tableOf(f family) *table {
	if f.name == ip6.name {
		return s.Table6
	}
	return s.Table
}

func (s *space) families() []family {
	if s.Table6 == nil {
		return []family{ip4}
	}
	return []family{ip4, ip6}
}

func (s *space) table(name tableName) *table { return *s.place(name) }

// place is where the table of that name is kept.
func (s *space) place(name tableName) **table {
	switch name.family {
	case "bridge":
		return &s.Frames
	case "ip6":
		return &s.Table6
	}
	return &s.Table
}

// sorted returns the keys of a map in order.
func sorted[K ~string, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
