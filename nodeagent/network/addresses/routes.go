package addresses

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

// ownAlias is the alias prefix of every link created by a gitswarm daemon.
const ownAlias = "gitswarm "

// minRouteBits is the shortest prefix length that counts as a route to a network. Shorter prefixes
// are treated as default routes, because VPNs split the default route into halves such as
// 0.0.0.0/1.
const minRouteBits = 8

// HostRoutes returns the IPv4 destinations that a container subnet must not overlap. These are the
// routes in all routing tables, except routes on gitswarm's links. The gateways of those routes and
// the DNS servers are included as /32 prefixes.
func HostRoutes() ([]netip.Prefix, error) {
	// With systemd-resolved, the first file lists only the stub resolver on the loopback address.
	return hostRoutes("/etc/resolv.conf", "/run/systemd/resolve/resolv.conf")
}

func hostRoutes(resolvConfs ...string) ([]netip.Prefix, error) {
	found := map[netip.Prefix]bool{}
	add := func(ip []byte, bits int) {
		a, _ := netip.AddrFromSlice(ip)
		if a = a.Unmap(); a.Is4() && a.IsGlobalUnicast() && bits >= minRouteBits {
			found[netip.PrefixFrom(a, bits).Masked()] = true
		}
	}
	own := map[int]bool{}
	isOwn := func(index int) bool {
		if _, known := own[index]; !known && index != 0 {
			link, err := netlink.LinkByIndex(index)
			own[index] = err != nil || strings.HasPrefix(link.Attrs().Alias, ownAlias) // a deleted link has no routes
		}
		return own[index]
	}
	visit := func(r netlink.Route) bool {
		if r.Type != unix.RTN_UNICAST && r.Type != unix.RTN_LOCAL || isOwn(r.LinkIndex) {
			return true
		}
		if r.Dst != nil {
			bits, _ := r.Dst.Mask.Size()
			add(r.Dst.IP, bits)
		}
		add(r.Gw, 32)
		for _, hop := range r.MultiPath {
			add(hop.Gw, 32)
		}
		return true
	}
	var err error
	for range maxDumpAttempts {
		err = netlink.RouteListFilteredIter(unix.AF_INET, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE, visit)
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("list host routes: %w", err)
	}

	floating, _ := Floating() // on failure, it is avoided like any other address
	for _, a := range floating {
		ip, _ := netip.AddrFromSlice(a.IP)
		delete(found, netip.PrefixFrom(ip.Unmap(), 32))
	}

	for _, path := range resolvConfs {
		conf, _ := os.ReadFile(path) // a missing file lists no servers
		for line := range strings.Lines(string(conf)) {
			if words := strings.Fields(line); len(words) >= 2 && words[0] == "nameserver" {
				server, _ := netip.ParseAddr(words[1])
				add(server.AsSlice(), 32)
			}
		}
	}
	return summarize(found), nil
}

// summarize sorts the prefixes and aggregates them until at most swarm.MaxHostRoutes remain. If
// there are too many, it drops the public prefixes first. Containers rarely use public addresses,
// and a host that is an internet router can have a million such routes.
func summarize(found map[netip.Prefix]bool) []netip.Prefix {
	if len(found) > swarm.MaxHostRoutes {
		maps.DeleteFunc(found, func(p netip.Prefix, _ bool) bool { return !p.Addr().IsPrivate() })
	}
	for bits := 24; len(found) > swarm.MaxHostRoutes; bits -= 4 {
		wider := map[netip.Prefix]bool{}
		for p := range found {
			wider[netip.PrefixFrom(p.Addr(), min(p.Bits(), bits)).Masked()] = true
		}
		found = wider
	}
	return slices.SortedFunc(maps.Keys(found), netip.Prefix.Compare)
}
