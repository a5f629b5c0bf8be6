package network

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/hostfeatures"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

// path is the file that a namespace is mounted on.
func (k *linux) path(name string) string {
	if name == "" {
		return k.host
	}
	return filepath.Join(k.dir, name)
}

// spaces lists the namespaces of containers. A file without a namespace on it
// is what a crash left of one.
func (k *linux) spaces() ([]string, error) {
	entries, err := os.ReadDir(k.dir)
	if err != nil {
		return nil, fmt.Errorf("list namespaces: %w", err)
	}
	var all []string
	for _, e := range entries {
		if !namespace.Is(k.path(e.Name())) {
			if err := os.Remove(k.path(e.Name())); err != nil {
				return nil, fmt.Errorf("remove stale namespace file: %w", err)
			}
			continue
		}
		all = append(all, e.Name())
	}
	return all, nil
}

// create makes a namespace and mounts it on its file, which keeps it while no
// process is in it.
func (k *linux) create(name string) error {
	path := k.path(name)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o444)
	if err != nil {
		return fmt.Errorf("create namespace: %w", err)
	}
	_ = f.Close()

	err = namespace.OnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("unshare: %w", err)
		}
		// Before it is visible to anyone, so that a namespace is whole or absent.
		if err := setUpNamespace(); err != nil {
			return err
		}
		return unix.Mount("/proc/thread-self/ns/net", path, "", unix.MS_BIND, "")
	})
	if err != nil {
		_ = os.Remove(path)
		return fmt.Errorf("create namespace %s: %w", path, err)
	}
	return nil
}

// setUpNamespace sets up the namespace of the calling thread.
func setUpNamespace() error {
	// As containers know it from Docker: ping works without privileges, and any
	// user may listen on port 80. IPv6 is off, but where a network has it.
	if err := sysctl(map[string]string{
		"net/ipv4/ip_unprivileged_port_start":    "0",
		"net/ipv4/ping_group_range":              fmt.Sprint("0 ", min(hostfeatures.MaxGroupID(), math.MaxInt32)),
		"net/ipv6/conf/default/disable_ipv6":     "1",
		"net/bridge/bridge-nf-call-iptables":     "0", // costs bridged packets a fifth of their speed
		"net/bridge/bridge-nf-call-ip6tables":    "0",
		"net/ipv4/conf/default/accept_redirects": "0",

		closeWaitKey: strconv.Itoa(closeWaitSeconds), // nftables may translate virtual IPs here
	}); err != nil {
		return err
	}

	link, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	defer link.Close()
	lo, err := linkNamed(link, "lo")
	if err != nil {
		return fmt.Errorf("find lo: %w", err)
	}
	return link.LinkSetUp(lo)
}

func (k *linux) remove(name string) error {
	k.mu.Lock()
	delete(k.tables, name)
	k.mu.Unlock()
	path := k.path(name)
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("unmount namespace %s: %w", path, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove namespace: %w", err)
	}
	return nil
}

// observe reads back what a namespace holds: in the host what carries our
// alias, in a container all links.
func (k *linux) observe(name string) (*space, error) {
	if name != "" && !namespace.Is(k.path(name)) {
		return nil, errNoSpace
	}
	ns, err := os.Open(k.path(name))
	if err != nil {
		return nil, fmt.Errorf("open namespace: %w", err)
	}
	defer ns.Close()
	link, err := netlink.NewHandleAt(netns.NsHandle(ns.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink in %s: %w", k.path(name), err)
	}
	defer link.Close()

	s := newSpace()
	if err := k.observeLinks(link, name, s); err != nil {
		return nil, err
	}
	if name == "" {
		if s.Forwarding, err = k.forwarding(); err != nil {
			return nil, err
		}
		if s.Forwarding { // else turning it on does so for every link
			if s.ClosedUplink, err = k.closedUplink(link); err != nil {
				return nil, err
			}
		}
		if s.CloseWait, err = k.closeWait(); err != nil {
			return nil, err
		}
		s.Zones = k.zones()
	} else if s.Default, s.Default6, err = observeDefaults(link); err != nil {
		return nil, err
	}
	return s, k.observeTables(name, ns, s)
}

func (k *linux) observeLinks(handle *netlink.Handle, space string, s *space) error {
	links, err := steady(handle.LinkList)
	if err != nil {
		return fmt.Errorf("list links: %w", err)
	}
	addresses, err := steady(func() ([]netlink.Addr, error) { return handle.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return fmt.Errorf("list addresses: %w", err)
	}

	s.Foreign = map[string]foreign{}
	tunnels, byIndex := map[int]string{}, map[int]string{}
	for _, l := range links {
		byIndex[l.Attrs().Index] = l.Attrs().Name
	}
	for _, l := range links {
		a := l.Attrs()
		own := prefixesOf(addresses, a.Index)
		switch {
		case a.Name == "lo":
			s.Loopback = own
			continue
		case space == "" && !strings.HasPrefix(a.Alias, k.names.owner()):
			s.Foreign[a.Name] = foreign{a.MTU, own}
			continue
		}
		made := link{Kind: l.Type(), Alias: a.Alias, MAC: a.HardwareAddr.String(), MTU: a.MTU,
			Up: a.RawFlags&unix.IFF_UP != 0, IPv6: speaks6(addresses, a.Index), Addresses: own}
		if space == "" {
			made.Master = byIndex[a.MasterIndex]
			if err := k.observeKind(handle, l, &made); err != nil {
				return err
			}
		}
		if made.Kind == "vxlan" {
			tunnels[a.Index] = a.Name
		}
		s.Links[a.Name] = made
	}
	if space != "" {
		return nil
	}
	if err := observeStations(handle, tunnels, s.Links); err != nil {
		return err
	}
	if err := errors.Join(k.observeSysctls(s.Links), k.observeHairpin(s.Links)); err != nil {
		return err
	}
	if err := k.observe6(handle, tunnels, s); err != nil {
		return err
	}
	return k.observeRoutes(handle, byIndex, s)
}

// observeKind fills in what a link has by its kind.
func (k *linux) observeKind(handle *netlink.Handle, l netlink.Link, made *link) (err error) {
	switch l := l.(type) {
	case *netlink.Bridge:
		made.Strict = l.GroupFwdMask != nil && *l.GroupFwdMask == reservedGroups
		made.Echo, err = observeEcho(handle, l)
	case *netlink.Veth:
		if out, in := k.names.gateLinks(); l.Name == out || l.Name == in {
			made.Kind = gateKind
			made.Echo, err = observeEcho(handle, l)
		}
	case *netlink.Vxlan:
		made.VNI, made.Local = uint32(l.VxlanId), localOf(l)
	case *netlink.Wireguard, *netlink.Tuntap:
		return k.observeConduit(l.Attrs().Name, made)
	}
	return err
}

// speaks6 reports whether a link has any IPv6 address: one whose IPv6 is on has
// one at least.
func speaks6(addresses []netlink.Addr, index int) bool {
	return slices.ContainsFunc(addresses, func(a netlink.Addr) bool { return a.LinkIndex == index && a.IP.To4() == nil })
}

// prefixesOf returns the addresses of the link with that index, sorted, but those
// that the kernel gives itself.
func prefixesOf(addresses []netlink.Addr, index int) []netip.Prefix {
	var all []netip.Prefix
	for _, address := range addresses {
		ip, _ := netip.AddrFromSlice(address.IP)
		if ip = ip.Unmap(); address.LinkIndex != index || ip.Is6() && ip.IsLinkLocalUnicast() {
			continue
		}
		bits, _ := address.Mask.Size()
		all = append(all, netip.PrefixFrom(ip, bits))
	}
	slices.SortFunc(all, netip.Prefix.Compare)
	return all
}

// observeDefaults returns where the default routes of both families lead.
func observeDefaults(link *netlink.Handle) (four, six netip.Addr, err error) {
	routes, err := steady(func() ([]netlink.Route, error) { return link.RouteList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return four, six, fmt.Errorf("list routes: %w", err)
	}
	for _, r := range slices.Backward(routes) { // the first counts
		if r.Dst != nil && (r.Dst.IP == nil || !r.Dst.IP.IsUnspecified()) || r.Gw == nil {
			continue
		}
		gateway, _ := netip.AddrFromSlice(r.Gw)
		if gateway = gateway.Unmap(); gateway.Is4() {
			four = gateway
		} else {
			six = gateway
		}
	}
	return four, six, nil
}

func (k *linux) forwarding() (on bool, err error) {
	err = namespace.Enter(k.host, func() error {
		s, err := openSettings()
		if err != nil {
			return err
		}
		defer s.close()
		on = s.get("net/ipv4/ip_forward") == "1"
		return nil
	})
	return on, err
}

// defaultMTU is that of the link to the outside, or Ethernet's.
func (k *linux) defaultMTU() int {
	const ethernet = 1500
	ns, err := os.Open(k.host)
	if err != nil {
		return ethernet
	}
	defer ns.Close()
	handle, err := netlink.NewHandleAt(netns.NsHandle(ns.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return ethernet
	}
	defer handle.Close()

	routes, _ := steady(func() ([]netlink.Route, error) { return handle.RouteList(nil, unix.AF_INET) })
	for _, r := range routes {
		if r.Dst != nil && (r.Dst.IP == nil || !r.Dst.IP.IsUnspecified()) || r.Gw == nil {
			continue
		}
		if l, err := handle.LinkByIndex(r.LinkIndex); err == nil {
			return l.Attrs().MTU
		}
	}
	return ethernet
}
