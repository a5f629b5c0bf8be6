package network

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/persistent"
	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
	"github.com/gitswarm/gitswarm/swarm"
)

// layout is all that the kernel should hold for a Config.
type layout struct {
	host       *space
	containers []container // by task
	refused    map[swarm.TaskID]error
	broken     map[swarm.NetworkID]error
	conflicts  []Conflict
	spreads    map[string]*spread // by networksOf
	plans      map[swarm.NetworkID]plan
}

// container is what one endpoint should be.
type container struct {
	endpoint Endpoint
	name     string            // of its namespace
	inner    *space            // its Table lacks the resolver's ports: they are known once it listens
	outer    map[string]link   // the host's ends of its veth pairs, by name
	ends     map[string]string // outer to inner names
	bridges  []string          // that it needs
	first    netip.Addr        // its address on the network that the default route uses
	first6   netip.Addr        // likewise, of IPv6; zero if none of its networks has that
}

// plan is a network that was understood.
type plan struct {
	swarm.AssignedNetwork
	half
	six    half
	bridge string
	mtu    int
}

// half is what a network has of one family; zero is nothing.
type half struct {
	subnet  netip.Prefix
	gateway netip.Addr // zero if the network has none
}

func (p plan) of(f family) half {
	if f.name == ip6.name {
		return p.six
	}
	return p.half
}

// lay computes the layout. What it cannot make sense of is left out and said
// in refused and broken; the rest stands. host is what is there, or nil. Of the
// last layout it takes over what did not change.
func lay(n names, cfg Config, g underlay, mtu int, host *space, last layout, t *dns.Changes) layout {
	out := layout{refused: map[swarm.TaskID]error{}, broken: map[swarm.NetworkID]error{}}
	fits := g.room(mtu, host)
	g.six = g.speaks6(n, cfg, fits, host)

	plans := map[swarm.NetworkID]plan{}
	for _, network := range cfg.Networks {
		p, err := understand(n, network, fits)
		if err = errors.Join(err, collide(p, host)); err != nil {
			out.broken[network.ID] = err
			continue
		}
		plans[network.ID] = p
	}

	out.plans, out.spreads = plans, map[string]*spread{}
	holders := map[swarm.Address]swarm.TaskID{}
	callers, internal := newCallerRules(cfg, plans), cfg.internalServices()
	for _, e := range persistent.Sorted(cfg.Endpoints, func(a, b Endpoint) int { return cmp.Compare(a.Task, b.Task) }) {
		s, there := last.containerOf(e)
		same := !slices.ContainsFunc(e.Addresses, func(a swarm.Address) bool { return plans[a.Network] != last.plans[a.Network] })
		var err error
		if !there || !same {
			s, err = layContainer(n, e, plans)
		}
		if err = errors.Join(err, claim(holders, e)); err != nil {
			out.refused[e.Task] = err
			continue
		}
		for _, f := range s.families() {
			key := f.name + networksOf(e)
			if out.spreads[key] == nil {
				before := last.spreads[key]
				if before == nil || f.name == ip6.name && !same { // its addresses may follow from another subnet
					before = new(spread)
				}
				out.spreads[key] = before.next(f, e, g.nftServices(f, internal), plans, t)
			}
			*s.inner.place(n.tableOf(f)) = forwarderOnly(f, callers.guard(f, out.spreads[key].table, e), e, cfg.Services, plans)
		}
		out.containers = append(out.containers, s)
	}
	out.host, out.conflicts = layHost(n, cfg, g, plans, out.containers)
	layConduits(n, cfg, g, out.host, plans, fits.conduit)
	layMesh(n, cfg, g, out.host, out.containers, g.parts(n, cfg.Services, fits), host != nil && host.Zones)
	g.layProbeLink(n, out.host, fits.tunnel)
	out.host.ownLoopback()
	g.guard(out.host)
	return out
}

// containerOf returns an endpoint's container if it is on the same networks as it was, still
// without a table.
func (l layout) containerOf(e Endpoint) (container, bool) {
	at, found := slices.BinarySearchFunc(l.containers, e.Task, func(s container, id swarm.TaskID) int { return cmp.Compare(s.endpoint.Task, id) })
	if !found || !slices.Equal(l.containers[at].endpoint.Addresses, e.Addresses) {
		return container{}, false
	}
	s, inner := l.containers[at], *l.containers[at].inner
	s.endpoint, s.inner = e, &inner
	return s, true
}

// claim refuses an endpoint whose address another one has.
func claim(holders map[swarm.Address]swarm.TaskID, e Endpoint) error {
	for _, a := range e.Addresses {
		a.IP6 = ""
		if holder, ok := holders[a]; ok {
			return fmt.Errorf("endpoint %s: %s already uses address %s on network %s", e.Task, holder, a.IP, a.Network)
		}
	}
	for _, a := range e.Addresses {
		a.IP6 = ""
		holders[a] = e.Task
	}
	return nil
}

func understand(n names, network swarm.AssignedNetwork, fits room) (plan, error) {
	p := plan{AssignedNetwork: network, bridge: n.bridge(network.ID), mtu: cmp.Or(network.MTU, fits.tunnel)}
	if network.Encrypted {
		p.mtu = cmp.Or(network.MTU, fits.covered)
	}
	subnet, err := netip.ParsePrefix(network.Subnet)
	if err != nil || !subnet.Addr().Is4() {
		return plan{}, fmt.Errorf("network %s: subnet %q is not an IPv4 prefix", network.ID, network.Subnet)
	}
	p.subnet = subnet.Masked()

	if network.Gateway != "" {
		p.gateway, err = netip.ParseAddr(network.Gateway)
		if err != nil || !p.subnet.Contains(p.gateway) {
			return plan{}, fmt.Errorf("network %s: gateway %q is not in %s", network.ID, network.Gateway, p.subnet)
		}
	}
	if network.Encrypted && !p.gateway.IsValid() {
		return plan{}, fmt.Errorf("network %s: an encrypted network requires a gateway, because its traffic is routed", network.ID)
	}
	if p.mtu < 576 || p.mtu > 65535 {
		return plan{}, fmt.Errorf("network %s: MTU %d must be between 576 and 65535", network.ID, p.mtu)
	}
	p.six, err = understand6(network, p.mtu)
	return p, err
}

// collide refuses a new network that would take addresses away from a link of
// the host, or that the host knows nothing of.
func collide(p plan, host *space) error {
	if host == nil || !p.subnet.IsValid() {
		return nil
	}
	if p.six.subnet.IsValid() && host.Alone4 {
		return fmt.Errorf("network %s uses IPv6, which is disabled in this node's kernel; boot the node without ipv6.disable=1", p.ID)
	}
	if _, there := host.Links[p.bridge]; there {
		return nil
	}
	for _, name := range sorted(host.Foreign) {
		for _, address := range host.Foreign[name].Addresses {
			for _, subnet := range []netip.Prefix{p.subnet, p.six.subnet} {
				if subnet.Overlaps(address) {
					return fmt.Errorf("network %s: subnet %s overlaps %s on the node's interface %s; choose another subnet", p.ID, subnet, address, name)
				}
			}
		}
	}
	return nil
}

// mac derives a hardware address from an IPv4 address, which is unique on its
// network: a peer that remembers it is right even when the link was rebuilt.
func mac(a netip.Addr) string {
	b := a.As4()
	return fmt.Sprintf("02:67:%02x:%02x:%02x:%02x", b[0], b[1], b[2], b[3])
}

// layContainer gives an endpoint one link for each of its networks, eth0 onwards by
// the networks' order.
func layContainer(n names, e Endpoint, plans map[swarm.NetworkID]plan) (container, error) {
	name, err := n.space(e.Task)
	if err != nil {
		return container{}, err
	}
	s := container{endpoint: e, name: name, inner: newSpace(), outer: map[string]link{}, ends: map[string]string{}}

	for i, address := range ordered(e.Addresses) {
		p, ok := plans[address.Network]
		if !ok {
			return container{}, fmt.Errorf("endpoint %s: network %s not found", e.Task, address.Network)
		}
		ip, err := netip.ParseAddr(address.IP)
		if err != nil || !p.subnet.Contains(ip) {
			return container{}, fmt.Errorf("endpoint %s: address %q is not in %s of network %s", e.Task, address.IP, p.subnet, p.ID)
		}

		inside, outside := insideName(i), n.veth(e.Task, p.ID)
		l := link{Kind: "veth", MAC: mac(ip), MTU: p.mtu, Up: true, Addresses: []netip.Prefix{netip.PrefixFrom(ip, p.subnet.Bits())}}
		if p.six.subnet.IsValid() {
			six := p.IPv6.Address(address)
			if !p.six.subnet.Contains(six) {
				return container{}, fmt.Errorf("endpoint %s: address %q is not in %s of network %s", e.Task, address.IP6, p.six.subnet, p.ID)
			}
			l.IPv6, l.Addresses = true, append(l.Addresses, netip.PrefixFrom(six, p.six.subnet.Bits()))
		}
		s.inner.Links[inside] = l
		s.outer[outside] = link{Kind: "veth", Alias: n.alias(fmt.Sprintf("%s %s", e.Task, inside)), MTU: p.mtu, Master: p.bridge, Up: true, Hairpin: true}
		s.ends[outside] = inside
		s.bridges = append(s.bridges, p.bridge)
	}
	if ip, via := ip4.entrance(e.Addresses, plans); ip != "" {
		s.first, s.inner.Default = netip.MustParseAddr(ip), via.gateway
	}
	if ip, via := ip6.entrance(e.Addresses, plans); ip != "" {
		s.first6, s.inner.Default6 = netip.MustParseAddr(ip), via.six.gateway
	}
	return s, nil
}

// entrance is the container's address where its default route of the family begins.
func (s container) entrance(f family) netip.Addr {
	if f.name == ip6.name {
		return s.first6
	}
	return s.first
}

// families are those that the container has addresses of.
func (s container) families() []family {
	for _, l := range s.inner.Links {
		if l.IPv6 {
			return []family{ip4, ip6}
		}
	}
	return []family{ip4}
}

// insideName is that of a container's link to its i-th network.
func insideName(i int) string { return fmt.Sprintf("eth%d", i) }

// ordered returns the addresses by network.
func ordered(addresses []swarm.Address) []swarm.Address {
	return slices.SortedFunc(slices.Values(addresses), func(a, b swarm.Address) int { return cmp.Compare(a.Network, b.Network) })
}

// networksOf is equal for endpoints that are on the same networks.
func networksOf(e Endpoint) string {
	var b strings.Builder
	for _, a := range ordered(e.Addresses) {
		b.WriteString(string(a.Network) + "\n")
	}
	return b.String()
}

// innerTable is a family's table of a container's namespace, but for the services:
// it redirects the VIPs of those on the container's networks to their backends.
//
// A VIP leads to a chain by its number of backends K, which takes the next of
// the K from the map of all backends. A change of one backend changes a few
// elements, and a chain if no other service has as many.
func innerTable(f family, e Endpoint) *table {
	t := newTable()
	t.Sets["vips"] = set{Key: []string{f.address}, Value: []string{nft.TypeVerdict}, Elements: new(elements)}
	t.Sets["tasks"] = set{Key: []string{f.address, nft.TypeNumber}, Value: []string{f.address}, Elements: new(elements)}
	t.Sets["empty"] = set{Key: []string{f.address}, Elements: new(elements)}
	t.Chains["services"] = chain{Type: "nat", Hook: "output", Priority: -100, Rules: []rule{newRule(dispatch("vips", f.daddr()))}}
	// A chain of type nat sees the first packet of each connection alone.
	arrivals := make([]rule, len(e.Addresses))
	for i := range arrivals {
		arrivals[i] = newRule(named(iifname(), insideName(i)), counting())
	}
	t.Chains["arrivals"] = chain{Type: "nat", Hook: "input", Priority: 100, Rules: arrivals}
	t.Chains["refuse"] = chain{Type: "filter", Hook: "output", Priority: 0, Rules: []rule{
		newRule(in("empty", f.daddr()), reset()),
		newRule(in("empty", f.daddr()), f.refuse()),
	}}
	if f.name == ip4.name {
		t.resolve()
	}
	return t
}

// resolve adds the way to the resolver, which is asked by IPv4 alone.
func (t *table) resolve() {
	at := netip.PrefixFrom(dns.Address, 32)
	t.Sets["resolver"] = set{Key: []string{nft.TypeProto}, Value: []string{nft.TypePort}, Elements: new(elements)}
	t.prepend("services", newRule(within(daddr(), at), isPort(53), toResolver("resolver", dns.Address)))
	refuse := t.Chains["refuse"]
	refuse.Rules = append(refuse.Rules, newRule(within(saddr(), at), jump("unheard")))
	t.Chains["refuse"] = refuse
	// While no daemon is there, nobody says so: lookups are sent again, and find the next one.
	t.Chains["unheard"] = chain{Rules: []rule{newRule(noPort(), drop()), newRule(noListener(), drop())}}
}

func onNetwork(e Endpoint, id swarm.NetworkID) bool {
	return slices.ContainsFunc(e.Addresses, func(a swarm.Address) bool { return a.Network == id })
}

func (f family) appendOn(targets []string, id swarm.NetworkID, addresses []swarm.Address, plans map[swarm.NetworkID]plan) []string {
	for _, a := range addresses {
		if a.Network != id {
			continue
		}
		if ip := f.at(a, plans); ip != "" {
			return append(targets, ip)
		}
	}
	return targets
}

func valid4(ip string) bool {
	a, err := netip.ParseAddr(ip)
	return err == nil && a.Is4()
}

// space returns what a namespace should hold, nil if nothing is known of it.
func (l layout) space(name string) *space {
	if name == "" {
		return l.host
	}
	if at := slices.IndexFunc(l.containers, func(s container) bool { return s.name == name }); at >= 0 {
		return l.containers[at].inner
	}
	return nil
}

// errorOf is what is wrong with an endpoint, its networks included.
func (l layout) errorOf(e Endpoint) error {
	err := l.refused[e.Task]
	for _, a := range e.Addresses {
		err = errors.Join(l.broken[a.Network], err)
	}
	return err
}
