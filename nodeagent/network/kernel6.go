package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

const conf6 = "net/ipv6/conf/"

// setForwarding6 is setForwarding for IPv6. A machine that passes packets on hears
// routers no more, and loses its own way out if it has that from one: so links
// that hear them are told to go on (accept_ra of ip-sysctl.rst). While nothing is
// passed on, both values mean the same.
type setForwarding6 struct{ off bool }

func (c setForwarding6) String() string {
	return "sysctl -w net.ipv6.conf.all.forwarding=" + setForwarding(c).value()
}

func (c setForwarding6) on(w kernelState, space string) { w.space(space).Forward6 = !c.off }

func (b *batch) setForwarding6(c setForwarding6) error {
	links, err := b.link.LinkList()
	if err != nil {
		return fmt.Errorf("list links: %w", err)
	}
	names := []string{"default"}
	for _, l := range links {
		names = append(names, l.Attrs().Name)
	}
	return namespace.Enter(b.kernel.path(b.space), func() error {
		s, err := openSettings()
		if err != nil {
			return err
		}
		defer s.close()
		for _, name := range names {
			key := conf6 + name + "/accept_ra"
			if c.off || s.get(key) != "1" {
				continue
			}
			if err := s.set(key, "2"); err != nil {
				return err
			}
		}
		return s.set(conf6+"all/forwarding", setForwarding(c).value())
	})
}

const (
	addressPatience = 10 * time.Second
	addressLook     = 100 * time.Microsecond // at first
)

// awaitAddress returns once an IPv6 address is there. The kernel has a worker of
// its own take it in, within a millisecond as a rule and after seconds where much
// else changes; until then nobody gets an answer from it.
func (b *batch) awaitAddress(ip netip.Addr) error {
	deadline := time.Now().Add(addressPatience)
	for attempt := 0; ; attempt++ {
		routes, err := b.link.RouteGet(ip.AsSlice())
		if err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL {
			return nil
		}
		if time.Now().After(deadline) {
			return errors.Join(errors.New("timed out waiting for the address to become usable"), err)
		}
		time.Sleep(backoff.Delay(addressLook, 20*time.Millisecond, attempt))
	}
}

func (b *batch) addNeighbors(c addNeighbors) error {
	return b.eachNeighbor(c.tunnel, c.neighbors, b.link.NeighSet)
}

func (b *batch) delNeighbors(c delNeighbors) error {
	return b.eachNeighbor(c.tunnel, c.neighbors, func(entry *netlink.Neigh) error {
		err := b.link.NeighDel(entry)
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESRCH) {
			return nil
		}
		return err
	})
}

func (b *batch) eachNeighbor(tunnel string, neighbors []neighbor6, do func(*netlink.Neigh) error) error {
	l, err := linkNamed(b.link, tunnel)
	if err != nil {
		return err
	}
	for _, n := range neighbors {
		hardware, err := net.ParseMAC(mac(n.of))
		if err == nil {
			err = do(&netlink.Neigh{LinkIndex: l.Attrs().Index, Family: unix.AF_INET6, State: netlink.NUD_PERMANENT, IP: n.address.AsSlice(), HardwareAddr: hardware})
		}
		if err != nil {
			return fmt.Errorf("%s: %w", n.address, err)
		}
	}
	return nil
}

// observe6 fills in what the host's links have of IPv6 beside addresses.
func (k *linux) observe6(handle *netlink.Handle, tunnels map[int]string, s *space) error {
	err := namespace.Enter(k.host, func() error {
		kernel, err := openSettings()
		if err != nil {
			return err
		}
		defer kernel.close()
		forwarding := kernel.get(conf6 + "all/forwarding")
		s.Alone4, s.Forward6 = forwarding == "", forwarding == "1"
		for name, l := range s.Links {
			if l.IPv6 = false; l.Kind == "bridge" || l.Kind == "vxlan" || l.Kind == gateKind {
				l.IPv6 = kernel.get(conf6+name+"/disable_ipv6") == "0"
			}
			s.Links[name] = l
		}
		return nil
	})
	if err != nil || len(tunnels) == 0 || s.Alone4 {
		return err
	}

	found, err := steady(func() ([]netlink.Neigh, error) { return handle.NeighList(0, unix.AF_INET6) })
	if err != nil {
		return fmt.Errorf("list IPv6 neighbours: %w", err)
	}
	for _, entry := range found {
		name, ours := tunnels[entry.LinkIndex]
		of, known := addressOf(entry.HardwareAddr)
		if !ours || !known || entry.State&netlink.NUD_PERMANENT == 0 {
			continue
		}
		l := s.Links[name]
		if l.Neighbors == nil {
			l.Neighbors = neighbors6{}
		}
		address, _ := netip.AddrFromSlice(entry.IP)
		l.Neighbors[address] = of
		s.Links[name] = l
	}
	return nil
}
