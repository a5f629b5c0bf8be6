package network

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
	"github.com/gitswarm/gitswarm/swarm"
)

// addPublishRules adds the sets and chains for published ports to the host's table.
func addPublishRules(t *table, f family) {
	// The "astride" set describes containers that are on several networks. It pairs each of a
	// container's bridges with the container's ingress address.
	t.Sets["astride"] = set{Key: []string{nft.TypeLink, f.address}, Elements: new(elements)}
	t.Sets["itself"] = set{Key: []string{f.address, f.address}, Elements: new(elements)} // each ingress address, twice
	t.Sets["ports"] = set{Key: []string{nft.TypeProto, nft.TypePort}, Value: []string{nft.TypeVerdict}, Elements: new(elements)}
	t.Sets["ports_at"] = set{Key: []string{f.address, nft.TypeProto, nft.TypePort}, Value: []string{nft.TypeVerdict}, Elements: new(elements)}
	t.Sets["backends"] = set{Key: []string{nft.TypeProto, nft.TypePort, nft.TypeNumber}, Value: []string{f.address, nft.TypePort}, Elements: new(elements)}
	t.Sets["backends_at"] = set{Key: []string{f.address, nft.TypeProto, nft.TypePort, nft.TypeNumber}, Value: []string{f.address, nft.TypePort}, Elements: new(elements)}

	t.Chains["published"] = chain{Rules: []rule{
		newRule(dispatch("ports_at", f.daddr(), l4proto(), dport())),
		newRule(dispatch("ports", l4proto(), dport())),
	}}
	if f.name == ip6.name {
		t.answerLoopback()
	}
	inbound := []rule{toPublished()}
	t.Chains["prerouting"] = chain{Type: "nat", Hook: "prerouting", Priority: -100, Rules: inbound}
	t.Chains["output"] = chain{Type: "nat", Hook: "output", Priority: -100, Rules: inbound}

	t.prepend("postrouting",
		// Masquerade local clients that use 127.0.0.1 or ::1, since a container cannot reply to
		// those addresses.
		newRule(within(f.saddr(), f.loopback), in("bridges", oifname()), masquerade()),
		// Hairpin NAT: when a container reaches a neighbor through a published port, the reply must
		// return through the host.
		newRule(in("within", iifname(), oifname()), published(), masquerade()),
		newRule(in("astride", iifname(), f.daddr()), published(), masquerade()),
		// With br_netfilter, such a connection is bridged and has no input link here. The bridge
		// translates a neighbor's replies, but a container would not send its own there.
		newRule(in("itself", f.saddr(), f.daddr()), published(), masquerade()),
	)
}

// toPublished returns the rule that redirects the matching connections to published ports.
func toPublished(match ...clause) rule {
	return newRule(append(match, toThisNode(), jump("published"))...)
}

// front is the frontend of a published port, together with its backends.
type front struct {
	port      swarm.Port
	owner     string // ID of the service or task that publishes the port
	backends  []string
	backends6 []string // IPv6 backends
}

// of returns the list of backends for an address family.
func (f *front) of(in family) *[]string {
	if in.name == ip6.name {
		return &f.backends6
	}
	return &f.backends
}

// add adds a port of the replica at ip as a backend. An empty ip is ignored.
func (f *front) add(in family, ip string, target uint16) {
	if ip != "" {
		*f.of(in) = append(*f.of(in), fmt.Sprintf("%s . %d", ip, target))
	}
}

// fronts returns all published ports: first ingress-mode ports, ordered by service, then host-mode
// ports, ordered by task.
func fronts(cfg Config, g underlay, plans map[swarm.NetworkID]plan, containers []container) []front {
	var all []front
	for _, s := range dns.ByID(cfg.Services) {
		for _, port := range s.Ports {
			if port.Published == 0 || port.Host || s.GivesPorts { // during a handback to Docker, only open connections keep using the ingress mesh
				continue
			}
			f := front{port: port, owner: string(s.ID)}
			for _, b := range nearest(port, s.Backends, cfg.Node) {
				f.add(ip4, g.entrance(ip4, s, b, plans), b.TargetOf(port))
				f.add(ip6, g.entrance(ip6, s, b, plans), b.TargetOf(port))
			}
			all = append(all, f)
		}
	}
	for _, s := range containers {
		for _, port := range s.endpoint.Ports {
			if port.Published != 0 && s.first.IsValid() {
				f := front{port: port, owner: string(s.endpoint.Task)}
				for _, in := range s.families() {
					f.add(in, s.entrance(in).String(), port.Target)
				}
				all = append(all, f)
			}
		}
	}
	return all
}

// entrance returns a task's ingress address, which receives its published-port connections, and the
// network of that address. The address is on the link with the task's default route, so replies
// leave on the link where the connection arrived. Even an internal network has a default route for
// these replies. The host drops all other traffic that uses that route.
func (f family) entrance(addresses []swarm.Address, plans map[swarm.NetworkID]plan) (string, plan) {
	usable := slices.DeleteFunc(slices.Clone(addresses), func(a swarm.Address) bool {
		return !plans[a.Network].of(f).gateway.IsValid() || f.at(a, plans) == ""
	})
	first, _ := swarm.Entrance(usable, func(id swarm.NetworkID) bool { return plans[id].Internal })
	return f.at(first, plans), plans[first.Network]
}

// entrance returns the address to which this node forwards published-port connections for backend
// b, or "" if b is unreachable.
func (g underlay) entrance(f family, s swarm.AssignedService, b swarm.Backend, plans map[swarm.NetworkID]plan) string {
	via, other := g.others[b.Node]
	switch {
	case !other:
		ip, _ := f.entrance(b.Addresses, plans)
		return ip
	case g.carries(f, s) && g.reaches(via, s.Encrypted):
		return f.entranceOf(b) // this node does not have to be on the backend's network
	}
	return ""
}

// publish adds the published ports to the host's nftables tables. If two entries use the same port,
// the first wins and the second is returned as a conflict.
func publish(host *space, all []front) []Conflict {
	var conflicts []Conflict
	taken := map[string]string{}
	for _, f := range all {
		proto := string(cmp.Or(f.port.Protocol, swarm.TCP))
		key := fmt.Sprintf("%s . %d", proto, f.port.Published)
		addr, err := netip.ParseAddr(f.port.Address)
		at := addr.Unmap().String()
		if isWildcard(f.port.Address) {
			addr, at, err = netip.Addr{}, "", nil
		}
		owner := holder(taken, at, key)
		if _, known := nft.Protocols[proto]; !known || err != nil || addr.Zone() != "" {
			owner = "none: only tcp, udp and sctp on addresses without a zone can be published"
		}
		if owner != "" {
			conflicts = append(conflicts, Conflict{Port: f.port, By: owner})
			continue
		}
		taken[at+" "+key] = f.owner
		if f.port.ProxyHeader { // the proxy accepts both families but always forwards over IPv4
			if len(f.backends) > 0 {
				host.Table.distribute(ip4, host.forward(at, f.port.Published), key, f.backends)
			}
			continue
		}
		for _, in := range host.families() {
			if at == "" || in.has(addr.Unmap()) {
				host.tableOf(in).distribute(in, at, key, *f.of(in))
			}
		}
	}
	return conflicts
}

// distribute load balances connections to an address and port across the backends. An empty address
// matches all addresses. If there are no backends, no rule is added, so the kernel refuses the
// connection.
func (t *table) distribute(f family, at, port string, backends []string) {
	switch {
	case len(backends) == 0:
	case at == "":
		share(t, t.Sets["ports"], t.Sets["backends"], balanceRule{f, "p", port, backends, true, []field{l4proto(), dport()}})
	default:
		share(t, t.Sets["ports_at"], t.Sets["backends_at"], balanceRule{f, "a", at + " . " + port, backends, true, []field{f.daddr(), l4proto(), dport()}})
	}
}

// holder returns the service or task that already publishes a port on the given address, or "". A
// binding on all addresses conflicts with a binding on any specific address.
func holder(taken map[string]string, at, key string) string {
	if at != "" {
		return cmp.Or(taken[at+" "+key], taken[" "+key])
	}
	for _, entry := range sorted(taken) {
		if strings.HasSuffix(entry, " "+key) {
			return taken[entry]
		}
	}
	return ""
}

func isWildcard(at string) bool { return at == "" || at == "0.0.0.0" || at == "::" }

// routedPrefix is the range of loopback addresses through which the node's HTTP router reaches
// replicas. Every replica in the cluster has one address for each port that its routes use. The
// router picks a replica per request and connects to its address, and the host's nftables rules
// forward the connection. Packets to this range from outside the host are dropped.
var routedPrefix = netip.PrefixFrom(netip.AddrFrom4([4]byte{127, 112}), 12)

// RoutedAddress returns the address at which host processes reach one port of replica b. The port
// is identified by its index in NumberedPorts. The result is derived from the replica's ingress
// address, so it is unique in the cluster.
func RoutedAddress(b swarm.Backend, number int) netip.AddrPort {
	at, err := netip.ParseAddr(b.Entrance)
	if err != nil || !at.Is4() || number < 0 || number >= swarm.MostRoutedPorts {
		return netip.AddrPort{}
	}
	ip := at.As4()
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 112 + byte(number), ip[2], ip[3]}), uint16(ip[0])<<8|uint16(ip[1]))
}

// exposeToRouter lets host processes reach individual replicas. A draining replica stays reachable,
// because its in-flight requests may need another connection.
func (g underlay) exposeToRouter(host *space, services []swarm.AssignedService, plans map[swarm.NetworkID]plan) {
	for _, s := range services {
		if len(s.Routes) == 0 {
			continue
		}
		for _, b := range slices.Concat(s.Backends, s.Others) {
			to := g.entrance(ip4, s, b, plans)
			if _, other := g.others[b.Node]; !other {
				to = b.Entrance // the only address available for a draining replica
			}
			for number, port := range s.NumberedPorts(b) {
				if at := RoutedAddress(b, number); port != 0 && at.IsValid() && to != "" {
					host.Table.distribute(ip4, at.Addr().String(), fmt.Sprintf("tcp . %d", at.Port()), []string{fmt.Sprintf("%s . %d", to, port)})
				}
			}
		}
	}
	if slices.ContainsFunc(services, func(s swarm.AssignedService) bool { return len(s.Routes) > 0 }) {
		host.Table.prepend("prerouting", newRule(within(daddr(), routedPrefix), drop()))
	}
}
