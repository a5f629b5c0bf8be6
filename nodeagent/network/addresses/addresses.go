// Package addresses lists the addresses of the machine, and tells when they change. It
// changes none.
package addresses

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
)

// Local is an address of this machine, and the link that has it.
type Local struct {
	Link string
	IP   netip.Addr
}

// attempts bounds how often the kernel is asked again because the addresses changed while
// it listed them.
const attempts = 20

// List returns the machine's addresses, link by link, as the kernel lists them. It asks
// for all of them at once: a node has some links for each stack, and to ask for the
// addresses of one link costs as much as for those of all.
func List() ([]Local, error) {
	links, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list this machine's links: %w", err)
	}
	names := make(map[int]string, len(links))
	for _, link := range links {
		names[link.Index] = link.Name
	}
	found, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	for again := 1; again < attempts && errors.Is(err, netlink.ErrDumpInterrupted); again++ {
		found, err = netlink.AddrList(nil, netlink.FAMILY_ALL)
	}
	if err != nil {
		return nil, fmt.Errorf("list this machine's addresses: %w", err)
	}
	var all []Local
	for _, address := range found {
		name, there := names[address.LinkIndex]
		if ip, ok := netip.AddrFromSlice(address.IP); ok && there { // else the link has just come
			all = append(all, Local{Link: name, IP: ip.Unmap()})
		}
	}
	return all, nil
}

// OnlyOnOwnLinks reports whether every link with the address is one that gitswarm created. A
// node puts its advertised address there when no other link has it, as behind NAT.
func OnlyOnOwnLinks(ip netip.Addr) bool {
	all, err := List()
	return err == nil && !slices.ContainsFunc(all, func(a Local) bool {
		if a.IP != ip {
			return false
		}
		link, err := netlink.LinkByName(a.Link)
		return err != nil || !strings.HasPrefix(link.Attrs().Alias, "gitswarm ")
	})
}
