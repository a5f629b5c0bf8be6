package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	mdnetlink "github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const (
	rulePriority    = 5167  // before Tailscale's rules (5210 to 5270), which take every reply to a tailnet address
	oldRulePriority = 10367 // of earlier releases
	routeProtocol   = 103   // marks routes as ours (rtm_protocol of rtnetlink(7): above 4 nobody has it unasked)
)

func (b *batch) addTunnel(c addTunnel) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU = c.name, c.link.MTU
	if c.link.MAC != "" {
		mac, err := net.ParseMAC(c.link.MAC)
		if err != nil {
			return err
		}
		attrs.HardwareAddr = mac
	}
	tunnel := &netlink.Vxlan{
		LinkAttrs: attrs, VxlanId: int(c.link.VNI), SrcAddr: c.link.Local.Addr().AsSlice(), Port: int(c.link.Local.Port()),
		Proxy: c.link.Master != "",
	}
	if err := addLink(b.link, tunnel); err != nil {
		return fmt.Errorf("%w (is another process using VXLAN ID %d on port %d?)", err, c.link.VNI, c.link.Local.Port())
	}
	if err := b.link.LinkSetAlias(tunnel, c.link.Alias); err != nil {
		return fmt.Errorf("set alias: %w", err)
	}

	if err := b.initSysctls(c.name, c.link); err != nil {
		return err
	}
	if err := b.setLink(setLink{c.name, c.link}); err != nil {
		return err
	}
	if c.link.Master == "" {
		return nil
	}
	return b.link.LinkSetLearning(tunnel, false)
}

// entries are what the kernel must know of a station.
func entries(index int, bridged bool, s station) ([]*netlink.Neigh, error) {
	hardware, err := net.ParseMAC(mac(s.address))
	if err != nil {
		return nil, err
	}
	all := []*netlink.Neigh{
		{LinkIndex: index, Family: unix.AF_INET, State: netlink.NUD_PERMANENT, IP: s.address.AsSlice(), HardwareAddr: hardware},
		{LinkIndex: index, Family: unix.AF_BRIDGE, State: netlink.NUD_PERMANENT, Flags: netlink.NTF_SELF, IP: s.via.AsSlice(), HardwareAddr: hardware},
	}
	if bridged {
		all = append(all, &netlink.Neigh{LinkIndex: index, Family: unix.AF_BRIDGE, State: netlink.NUD_NOARP, Flags: netlink.NTF_MASTER, HardwareAddr: hardware})
	}
	return all, nil
}

func (b *batch) addStations(c addStations) error {
	return b.eachEntry(c.tunnel, c.stations, unix.RTM_NEWNEIGH, mdnetlink.Create|mdnetlink.Replace)
}

func (b *batch) delStations(c delStations) error {
	return b.eachEntry(c.tunnel, c.stations, unix.RTM_DELNEIGH, 0, unix.ENOENT, unix.ESRCH)
}

// eachEntry asks the same for all entries of the stations. Some errors are none.
func (b *batch) eachEntry(tunnel string, stations []station, kind mdnetlink.HeaderType, flags mdnetlink.HeaderFlags, fine ...error) error {
	l, err := linkNamed(b.link, tunnel)
	if err != nil {
		return err
	}
	conn, err := mdnetlink.Dial(unix.NETLINK_ROUTE, &mdnetlink.Config{NetNS: int(b.ns.Fd())})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()

	for some := range slices.Chunk(stations, stationsAtOnce) {
		var requests []mdnetlink.Message
		for _, s := range some {
			all, err := entries(l.Attrs().Index, l.Attrs().MasterIndex != 0, s)
			if err != nil {
				return err
			}
			for _, entry := range all {
				requests = append(requests, mdnetlink.Message{Header: mdnetlink.Header{Type: kind, Flags: mdnetlink.Request | flags}, Data: neighbor(entry)})
			}
		}
		if err := together(conn, requests, fine...); err != nil {
			return fmt.Errorf("%s to %s: %w", some[0].address, some[len(some)-1].address, err)
		}
	}
	return nil
}

// stationsAtOnce keeps what is sent well below a socket's buffer (net.core.wmem_default).
const stationsAtOnce = 500

// together sends requests in one go, and waits once. The kernel answers those that
// fail, and the last: one that asks for nothing but an answer.
func together(conn *mdnetlink.Conn, requests []mdnetlink.Message, fine ...error) error {
	last := mdnetlink.Message{Header: mdnetlink.Header{Type: mdnetlink.Noop, Flags: mdnetlink.Request | mdnetlink.Acknowledge}}
	if _, err := conn.SendMessages(append(requests, last)); err != nil {
		return err
	}
	for {
		_, err := conn.Receive()
		if !slices.ContainsFunc(fine, func(f error) bool { return errors.Is(err, f) }) {
			return err
		}
	}
}

// neighbor is an entry in the kernel's terms (struct ndmsg of linux/neighbour.h).
func neighbor(entry *netlink.Neigh) []byte {
	b := []byte{byte(entry.Family), 0, 0, 0}
	b = binary.NativeEndian.AppendUint32(b, uint32(entry.LinkIndex))
	b = binary.NativeEndian.AppendUint16(b, uint16(entry.State))
	b = append(b, byte(entry.Flags), 0)
	if entry.IP != nil {
		b = appendAttribute(b, unix.NDA_DST, entry.IP)
	}
	return appendAttribute(b, unix.NDA_LLADDR, entry.HardwareAddr)
}

func (b *batch) addRoutes(c addRoutes) error {
	for _, p := range c.paths {
		l, err := linkNamed(b.link, p.Link)
		if err != nil {
			return err
		}
		if err := b.link.RouteReplace(routeOf(p, l.Attrs().Index)); err != nil {
			return fmt.Errorf("%s: %w", p.to(), err)
		}
	}
	for _, p := range c.picks() {
		if err := b.link.RuleAdd(ruleOf(p, c.rules[p])); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("rule for %s: %w", p, err)
		}
	}
	return nil
}

// delRoutes removes rules and routes; those that went with their links are no
// error.
func (b *batch) delRoutes(c delRoutes) error {
	for _, p := range c.picks() {
		if err := b.link.RuleDel(ruleOf(p, c.rules[p])); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("rule for %s: %w", p, err)
		}
	}
	for _, p := range c.paths {
		if err := b.link.RouteDel(routeOf(p, 0)); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("%s: %w", p.to(), err)
		}
	}
	return nil
}

func routeOf(p path, link int) *netlink.Route {
	r := &netlink.Route{Dst: ipNet(p.To), Protocol: routeProtocol, Table: unix.RT_TABLE_MAIN, LinkIndex: link}
	if p.Source.IsValid() {
		r.Src = p.Source.AsSlice()
	}
	if p.Table != 0 {
		r.Table = int(p.Table)
	}
	if p.local() {
		r.Type = unix.RTN_LOCAL
	}
	if !p.Via.IsValid() {
		r.Scope = netlink.SCOPE_LINK
	} else if link != 0 {
		r.Gw, r.Flags = p.Via.AsSlice(), int(netlink.FLAG_ONLINK)
	}
	return r
}

func ruleOf(p pick, table uint32) *netlink.Rule {
	r := netlink.NewRule()
	r.Family, r.Priority, r.Mark, r.IifName, r.Table = p.family().sockets, p.priority(), p.Mark, p.From, int(table)
	return r
}

func localOf(tunnel *netlink.Vxlan) netip.AddrPort {
	at, _ := netip.AddrFromSlice(tunnel.SrcAddr)
	return netip.AddrPortFrom(at.Unmap(), uint16(tunnel.Port))
}

// observeStations fills in what is behind each tunnel, by the tunnels' indexes.
func observeStations(handle *netlink.Handle, tunnels map[int]string, links map[string]link) error {
	if len(tunnels) == 0 {
		return nil
	}
	type place struct {
		link int
		at   netip.Addr
	}
	parts := map[place]map[[2]int]bool{} // a station's entries, by family and flags: Linux 6.1 lists some twice
	for _, name := range tunnels {
		l := links[name]
		l.Stations = new(stations4)
		links[name] = l
	}
	for _, family := range []int{unix.AF_INET, unix.AF_BRIDGE} {
		found, err := steady(func() ([]netlink.Neigh, error) { return handle.NeighList(0, family) })
		if err != nil {
			return fmt.Errorf("list neighbours: %w", err)
		}
		for _, entry := range found {
			name, ours := tunnels[entry.LinkIndex]
			at, known := addressOf(entry.HardwareAddr)
			if !ours || !known || entry.HardwareAddr.String() == links[name].MAC || entry.State&(netlink.NUD_PERMANENT|netlink.NUD_NOARP) == 0 {
				continue // the kernel draws a tunnel's own address: one of 16,384 looks like a station's
			}
			here := place{entry.LinkIndex, at}
			if parts[here] == nil {
				parts[here] = map[[2]int]bool{}
			}
			parts[here][[2]int{family, entry.Flags}] = true
			via, _ := netip.AddrFromSlice(entry.IP)
			if family == unix.AF_BRIDGE && entry.Flags&netlink.NTF_SELF != 0 {
				links[name].Stations.Set(at, via.Unmap())
			}
		}
	}
	for here, entries := range parts {
		l, whole := links[tunnels[here.link]], 2
		if l.Master != "" {
			whole = 3
		}
		if len(entries) < whole {
			l.Stations.Set(here.at, netip.Addr{})
		}
	}
	return nil
}

// addressOf is the inverse of mac.
func addressOf(hardware net.HardwareAddr) (netip.Addr, bool) {
	if len(hardware) != 6 || hardware[0] != 0x02 || hardware[1] != 0x67 {
		return netip.Addr{}, false
	}
	return netip.AddrFrom4([4]byte(hardware[2:])), true
}

// observeRoutes reads the routes that lead out by links of ours, and the rules
// that lead to this daemon's tables.
func (k *linux) observeRoutes(handle *netlink.Handle, byIndex map[int]string, s *space) error {
	s.Rules, s.Routes = map[pick]uint32{}, map[route]hop{}
	families := []family{ip4, ip6}
	if s.Alone4 {
		families = families[:1]
	}
	for _, f := range families {
		if err := k.observeRoutesOf(f, handle, byIndex, s); err != nil {
			return err
		}
	}
	return nil
}

func (k *linux) observeRoutesOf(f family, handle *netlink.Handle, byIndex map[int]string, s *space) error {
	rules, err := steady(func() ([]netlink.Rule, error) { return handle.RuleList(f.sockets) })
	if err != nil {
		return fmt.Errorf("list rules: %w", err)
	}
	for _, r := range rules {
		if old := r.Priority == oldRulePriority; (old || r.Priority == rulePriority) && uint32(r.Table)&markBits == k.names.routeTable() {
			s.Rules[pick{r.Mark, r.IifName, f.name == ip6.name, old}] = uint32(r.Table)
		}
	}

	ours := &netlink.Route{Protocol: routeProtocol, Table: unix.RT_TABLE_UNSPEC}
	routes, err := steady(func() ([]netlink.Route, error) {
		return handle.RouteListFiltered(f.sockets, ours, netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return fmt.Errorf("list routes: %w", err)
	}
	for _, r := range routes {
		name := byIndex[r.LinkIndex]
		if _, ours := s.Links[name]; !ours {
			continue
		}
		key, via := route{To: f.prefixOf(r.Dst)}, netip.Addr{}
		if r.Table != unix.RT_TABLE_MAIN {
			key.Table = uint32(r.Table)
		}
		if r.Gw != nil {
			via, _ = netip.AddrFromSlice(r.Gw)
			via = via.Unmap()
		}
		source, _ := netip.AddrFromSlice(r.Src)
		s.Routes[key] = hop{name, via, source.Unmap()}
	}
	return nil
}

func (f family) prefixOf(n *net.IPNet) netip.Prefix {
	if n == nil {
		return f.everywhere()
	}
	at, _ := netip.AddrFromSlice(n.IP)
	bits, _ := n.Mask.Size()
	return netip.PrefixFrom(at.Unmap(), bits)
}
