package floatingip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/addresses"
)

// link is the network interface on which a node configures the floating IP.
type link struct {
	index int
	mac   string     // raw bytes
	own   netip.Addr // the node's own address there, in the family of the floating IP
	// The floating IP is listed before own, because own was added again. Masquerading would pick it
	// if the gateway is outside own's subnet.
	misordered bool
}

func familyOf(ip netip.Addr) int {
	if ip.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func toAddr(ip net.IP) netip.Addr {
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap()
}

// findLink returns the link for the floating IP, or why the node cannot configure it.
func findLink(ip netip.Addr, options Options) (link, error) {
	all, err := netlink.AddrList(nil, familyOf(ip))
	if err != nil {
		return link{}, fmt.Errorf("list addresses: %w", err)
	}
	own := slices.DeleteFunc(slices.Clone(all), addresses.IsFloating)
	if slices.ContainsFunc(own, func(a netlink.Addr) bool { return toAddr(a.IP) == ip }) {
		return link{}, errors.New("another program has configured the address. Remove it from the node's network configuration")
	}
	device, err := selectDevice(ip, options, own)
	if err != nil {
		return link{}, err
	}
	attrs := device.Attrs()
	onLink := func(a netlink.Addr) bool { return a.LinkIndex == attrs.Index }
	first := slices.IndexFunc(own, onLink)
	switch {
	case strings.HasPrefix(attrs.Alias, "gitswarm "):
		return link{}, errors.New("the address belongs to a container network. Choose another address")
	case attrs.RawFlags&unix.IFF_LOWER_UP == 0:
		return link{}, fmt.Errorf("interface %s is down", attrs.Name)
	case first < 0:
		return link{}, fmt.Errorf("interface %s has no address of the same IP version", attrs.Name)
	}
	return link{
		index: attrs.Index, mac: string(attrs.HardwareAddr), own: toAddr(own[first].IP),
		misordered: ip.Is4() && addresses.IsFloating(all[slices.IndexFunc(all, onLink)]),
	}, nil
}

func selectDevice(ip netip.Addr, options Options, own []netlink.Addr) (netlink.Link, error) {
	if options.Interface != "" {
		device, err := netlink.LinkByName(options.Interface)
		if err != nil {
			return nil, fmt.Errorf("find floating_ip_interface %s: %w", options.Interface, err)
		}
		return device, nil
	}
	if i := slices.IndexFunc(own, func(a netlink.Addr) bool { return a.Contains(ip.AsSlice()) }); i >= 0 {
		return netlink.LinkByIndex(own[i].LinkIndex)
	}
	if len(options.Command) == 0 {
		return nil, errors.New("the address is in none of the node's subnets. Set floating_ip_command or floating_ip_interface")
	}
	if routes, _ := netlink.RouteGet(internetAddress(ip)); len(routes) > 0 {
		return netlink.LinkByIndex(routes[0].LinkIndex)
	}
	return nil, errors.New("the node has no default route. Set floating_ip_interface")
}

// internetAddress returns a documentation address in ip's family, which finds the default route.
// Nothing is sent to it.
func internetAddress(ip netip.Addr) net.IP {
	if ip.Is4() {
		return net.ParseIP("198.51.100.1")
	}
	return net.ParseIP("2001:db8::1")
}

// kernelAddress is deprecated from the start and has no subnet, so the kernel does not select it as
// a source address.
func (l link) kernelAddress(ip netip.Addr) (netlink.Link, *netlink.Addr) {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: l.index}}, &netlink.Addr{
		IPNet: netlink.NewIPNet(ip.AsSlice()), Flags: unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE,
		ValidLft: addresses.FloatingLifetime, PreferedLft: 0,
	}
}

func (l link) renewAddress(ip netip.Addr) error {
	if err := netlink.AddrReplace(l.kernelAddress(ip)); err != nil {
		return fmt.Errorf("add address: %w", err)
	}
	return awaitLocalRoute(ip)
}

// awaitLocalRoute waits for the route of a new IPv6 address, which the kernel adds in the background.
// A connection that arrived before would miss the rules for published ports, and be refused.
func awaitLocalRoute(ip netip.Addr) error {
	for began := time.Now(); ip.Is6(); time.Sleep(time.Millisecond) {
		if routes, _ := netlink.RouteGet(ip.AsSlice()); len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL {
			break
		}
		if time.Since(began) > renewInterval {
			return errors.New("add address: the kernel has no local route for it")
		}
	}
	return nil
}

// removeAddresses removes every floating IP, including that of an earlier process.
func removeAddresses() error {
	all, err := addresses.Floating()
	for _, a := range all {
		failed := netlink.AddrDel(link{index: a.LinkIndex}.kernelAddress(toAddr(a.IP)))
		if failed != nil && !errors.Is(failed, unix.EADDRNOTAVAIL) { // it may have expired
			return fmt.Errorf("remove address: %w", failed)
		}
	}
	return err
}
