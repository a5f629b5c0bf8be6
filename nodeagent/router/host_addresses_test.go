package router

import (
	"net"
	"net/netip"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// No connection is made: guardHost decides before one is.
func TestForwardAuthReachesOnlyTheClustersPortsOnTheNodesAddresses(t *testing.T) {
	l := newLab(t)
	l.table.Settings = &Settings{ClusterPorts: []swarm.Port{
		{Published: 443}, {Published: 9091, Protocol: swarm.TCP}, {Published: 53, Protocol: swarm.UDP}, {Published: 8080, Address: "127.0.0.1"},
	}}
	l.set()
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range addresses {
		ip := netip.MustParsePrefix(address.String()).Addr()
		if !ip.IsGlobalUnicast() {
			continue
		}
		for port, allowed := range map[uint16]bool{443: true, 9091: true, 53: false, 8080: false, 7001: false} {
			for _, spelled := range []netip.Addr{ip, netip.AddrFrom16(ip.As16())} {
				if err := l.guardHost("tcp", netip.AddrPortFrom(spelled, port).String(), nil); (err == nil) != allowed {
					t.Errorf("%s, port %d: %v", spelled, port, err)
				}
			}
		}
		return
	}
	t.Skip("this machine has only loopback and link-local addresses")
}
