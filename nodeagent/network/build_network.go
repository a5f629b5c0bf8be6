package network

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
)

// A build is connected to the host by a routed veth pair, and has an nftables table of its own. Set
// manages neither. The link has the daemon's prefix, so the rules that let containers through the
// host's firewall also admit builds.

// New connections per second, and at once. At this rate, a build cannot fill the host's connection
// tracking table with short connections.
const (
	buildConnectionRate  = 200
	buildConnectionBurst = 4000
)

var (
	// metadataRanges have the credentials of cloud machines; the single addresses are Azure's and Alibaba's.
	metadataRanges = []netip.Prefix{linkLocal, netip.MustParsePrefix("168.63.129.16/32"), netip.MustParsePrefix("100.100.100.200/32")}
	// privateRanges (RFC 1918, RFC 6598) include the addresses that nodes do not advertise.
	privateRanges = []netip.Prefix{
		netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("172.16.0.0/12"),
		netip.MustParsePrefix("192.168.0.0/16"), netip.MustParsePrefix("100.64.0.0/10"),
	}
)

// BuildEgress has the exceptions to the rule that builds reach only public addresses. All are IPv4.
type BuildEgress struct {
	Allow   []netip.Prefix   // private ranges that are reachable
	Nodes   []netip.Addr     // unreachable, even if public or allowed
	Proxies []netip.AddrPort // reachable by TCP, even on a node
}

// BuildNetwork is the network of a running build.
type BuildNetwork struct {
	Resolver   netip.Addr
	ResolvConf []byte

	network *Network
	dns     *dns.Server
	tables  *nftables.Conn
}

func (n names) buildLink() string { return n.prefix + "build" }

func (n names) buildTable() tableName { return tableName{"ip", "gitswarm_build_" + n.prefix} }

// buildAddresses returns both ends of a /31 in 169.254.64.0/18, which no routed network can overlap.
func (n names) buildAddresses() (host, build netip.Addr) {
	hash := fnv32(n.prefix)
	host = netip.AddrFrom4([4]byte{169, 254, 64 | byte(hash>>8)&63, byte(hash) &^ 1})
	return host, host.Next()
}

// ConnectBuild gives the empty network namespace at path DNS and outbound access. A node has one such
// namespace at a time.
func (n *Network) ConnectBuild(path string, egress BuildEgress) (*BuildNetwork, error) {
	_, address := n.names.buildAddresses()
	b := &BuildNetwork{network: n, Resolver: address, ResolvConf: fmt.Appendf(nil, "nameserver %s\n", address)}
	if search := n.upward.Search(); len(search) > 0 {
		b.ResolvConf = fmt.Appendf(b.ResolvConf, "search %s\n", strings.Join(search, " "))
	}
	if err := b.connect(path, egress); err != nil {
		return nil, errors.Join(fmt.Errorf("create the build's network: %w", err), b.Close())
	}
	return b, nil
}

func (b *BuildNetwork) connect(path string, egress BuildEgress) error {
	n := b.network
	if err := n.DisconnectBuild(); err != nil {
		return err
	}
	if err := n.kernel.kernel.apply("", diffTable(n.names.buildTable(), buildRules(n.names, egress), nil)); err != nil {
		return err
	}
	if err := namespace.Enter(path, setUpNamespace); err != nil {
		return err
	}
	if err := namespace.Enter(n.kernel.path(""), func() error { return b.setUpHost(path) }); err != nil {
		return err
	}
	return namespace.Enter(path, func() error { return b.setUpInside(path) })
}

func (b *BuildNetwork) setUpHost(path string) error {
	inside, err := os.Open(path)
	if err != nil {
		return err
	}
	defer inside.Close()
	gateway, _ := b.network.names.buildAddresses()
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU = b.network.names.buildLink(), b.network.options.MTU
	attrs.HardwareAddr, _ = net.ParseMAC(mac(gateway)) // udev would replace a random one
	pair := netlink.NewVeth(attrs)
	pair.PeerName, pair.PeerNamespace = "eth0", netlink.NsFd(inside.Fd())
	if err := netlink.LinkAdd(pair); err != nil {
		return fmt.Errorf("add link %s: %w", attrs.Name, err)
	}
	err = os.WriteFile("/proc/sys/net/ipv6/conf/"+attrs.Name+"/disable_ipv6", []byte("1"), 0) // the table filters only IPv4
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if b.tables, err = nftables.New(nftables.AsLasting()); err != nil {
		return err
	}
	return setUpPointToPoint(attrs.Name, gateway)
}

func (b *BuildNetwork) setUpInside(path string) error {
	gateway, address := b.network.names.buildAddresses()
	if err := setUpPointToPoint("eth0", address); err != nil {
		return err
	}
	if err := netlink.RouteAdd(&netlink.Route{Gw: gateway.AsSlice()}); err != nil {
		return fmt.Errorf("add the default route: %w", err)
	}
	udp, err := net.ListenUDP("udp4", &net.UDPAddr{IP: address.AsSlice(), Port: 53})
	if err != nil {
		return err
	}
	tcp, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: address.AsSlice(), Port: 53})
	if err != nil {
		return errors.Join(err, udp.Close())
	}
	// Queries are forwarded from the host's namespace, so resolvers on its loopback work. The cache
	// ends with the build.
	upstream := dns.NewUpstream(b.network.kernel.path(""))
	upstream.Use(b.network.upward.Servers())
	b.dns = dns.NewServer(path, udp, tcp, upstream)
	b.dns.SetZone(new(dns.Zone))
	b.dns.Start()
	return nil
}

func setUpPointToPoint(name string, address netip.Addr) error {
	l, err := netlink.LinkByName(name)
	if err == nil {
		own := &netlink.Addr{IPNet: &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(31, 32)}}
		err = errors.Join(netlink.AddrAdd(l, own), netlink.LinkSetUp(l))
	}
	if err != nil {
		return fmt.Errorf("set up link %s: %w", name, err)
	}
	return nil
}

// Check disconnects the build if its rules are gone, as after `nft flush ruleset`.
func (b *BuildNetwork) Check() error {
	if _, err := b.tables.ListTableOfFamily(b.network.names.buildTable().name, nftables.TableFamilyIPv4); err != nil {
		return errors.Join(fmt.Errorf("another program removed the build's firewall rules: %w", err), b.network.DisconnectBuild())
	}
	return nil
}

// Close removes the build's network.
func (b *BuildNetwork) Close() error {
	if b.dns != nil {
		b.dns.Close()
		go b.dns.Wait() // ends when the last TCP client does, within the idle timeout
	}
	if b.tables != nil {
		_ = b.tables.CloseLasting() // it was only read from
	}
	return b.network.DisconnectBuild()
}

// DisconnectBuild removes the link and the rules of a build, if there are any.
func (n *Network) DisconnectBuild() error {
	return namespace.Enter(n.kernel.path(""), func() error {
		if l, err := netlink.LinkByName(n.names.buildLink()); err == nil {
			if err := netlink.LinkDel(l); err != nil && !errors.Is(err, unix.ENODEV) {
				return fmt.Errorf("remove link %s: %w", l.Attrs().Name, err)
			}
		}
		var conn nftables.Conn
		if t, err := conn.ListTableOfFamily(n.names.buildTable().name, nftables.TableFamilyIPv4); err == nil {
			conn.DelTable(t)
		}
		return conn.Flush()
	})
}

func buildRules(n names, egress BuildEgress) *table {
	t := newTable()
	_, address := n.buildAddresses()
	for name, members := range map[string][]netip.Addr{"build": {address}, "nodes": egress.Nodes} {
		t.Sets[name] = set{Key: []string{nft.TypeAddress}, Elements: new(elements)}
		for _, ip := range members {
			t.add(name, ip.String())
		}
	}
	from := is(iifname(), n.buildLink(), []byte(n.buildLink()+"\x00"))
	to := is(oifname(), n.buildLink(), []byte(n.buildLink()+"\x00"))
	tooMany := clause{
		text: fmt.Sprintf("limit rate over %d/second burst %d packets", buildConnectionRate, buildConnectionBurst),
		in: []expr.Any{&expr.Limit{
			Type: expr.LimitTypePkts, Over: true, Rate: buildConnectionRate, Unit: expr.LimitTimeSecond, Burst: buildConnectionBurst,
		}},
	}
	common := []rule{newRule(notIn("build", saddr()), drop()), newRule(established(), accept()), newRule(tooMany, drop())}
	for _, proxy := range egress.Proxies {
		common = append(common, newRule(within(daddr(), netip.PrefixFrom(proxy.Addr(), 32)), connectionTo(proxy.Port()), accept()))
	}

	t.Chains["host"] = chain{Rules: slices.Concat(common, rejectRules())}
	t.Chains["egress"] = chain{Rules: slices.Concat(common, buildEgressRules(n, egress.Allow))}
	t.Chains["input"] = chain{Type: "filter", Hook: "input", Priority: -1, Rules: []rule{newRule(from, jump("host"))}}
	t.Chains["forward"] = chain{Type: "filter", Hook: "forward", Priority: -1, Rules: []rule{
		newRule(from, jump("egress")), newRule(to, established(), accept()), newRule(to, drop()),
	}}
	t.Chains["postrouting"] = chain{Type: "nat", Hook: "postrouting", Priority: 100, Rules: []rule{
		newRule(in("build", saddr()), masquerade()),
	}}
	return t
}

func buildEgressRules(n names, allow []netip.Prefix) []rule {
	ownLinks := is(oifname(), n.prefix+"*", []byte(n.prefix))
	rules := slices.Concat(rejectRules(published()), rejectRules(ownLinks), rejectRules(in("nodes", daddr())))
	for _, p := range metadataRanges {
		rules = append(rules, rejectRules(within(daddr(), p))...)
	}
	for _, p := range allow {
		rules = append(rules, newRule(within(daddr(), p), accept()))
	}
	for _, p := range privateRanges {
		rules = append(rules, rejectRules(within(daddr(), p))...)
	}
	return rules
}

// rejectRules resets TCP connections, because the kernel limits the rate of ICMP errors.
func rejectRules(match ...clause) []rule {
	return append([]rule{newRule(slices.Concat(match, []clause{reset()})...)}, ip4.forbid(match...)...)
}
