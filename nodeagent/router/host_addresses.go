package router

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
)

// guardHost is the dial control of routes with swarm.Route.GuardHost.
func (s *Server) guardHost(network, address string, conn syscall.RawConn) error {
	if err := s.keepOut(network, address, conn); err != nil || s.asksMachine {
		return err
	}
	return s.checkHostAddress(netip.MustParseAddrPort(address)) // keepOut has parsed it
}

// checkHostAddress refuses a connection to one of the node's own addresses, unless it ends at
// the cluster: at the router itself, which is where the public name of an authentication
// service leads, or at a published port.
func (s *Server) checkHostAddress(at netip.AddrPort) error {
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return fmt.Errorf("list the node's addresses: %w", err)
	}
	ip := at.Addr().Unmap().WithZone("")
	own := slices.ContainsFunc(addresses, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == ip
	})
	if !own {
		return nil
	}
	port := PortAt(netip.AddrPortFrom(ip, at.Port()))
	if now := s.now.Load(); now != nil && now.Settings != nil && slices.ContainsFunc(now.ClusterPorts, port.Excludes) {
		return nil
	}
	return fmt.Errorf("%s is an address of the node, and no service publishes port %d", ip, at.Port())
}
