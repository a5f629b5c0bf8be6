package network

import (
	"fmt"
	"maps"
	"net/netip"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestContainersReachOnlyTheRouterOnTheirNode(t *testing.T) {
	t.Parallel()
	const public, floating, internal = "203.0.113.7", "10.99.0.77", "shop/db.1.cccccc"
	l := newDualShop(t)
	l.config.Nodes = []swarm.AssignedNode{{ID: "n1", DataPath: public + ":4789"}} // 1:1 NAT without hairpinning
	l.config.Networks = append(l.config.Networks,
		swarm.AssignedNetwork{ID: "shop/private", VNI: 4098, Subnet: "10.21.0.0/24", Gateway: "10.21.0.1", Internal: true})
	l.config.Endpoints = append(l.config.Endpoints,
		Endpoint{Task: internal, Service: "shop/db", Addresses: []swarm.Address{{Network: "shop/private", IP: "10.21.0.5"}}})
	for _, listener := range []string{"0.0.0.0:8443", "[::]:8443", hostAddress + ":81", "127.0.0.1:82"} {
		l.config.Router = append(l.config.Router, netip.MustParseAddrPort(listener))
	}
	l.set()
	l.run("host", "ip", "addr", "add", floating+"/32", "dev", "eth0")
	for _, port := range []int{8443, 81, 82, 22} {
		l.serve("host", port)
	}
	refused := func(from, network, to string) {
		t.Helper()
		if name, _, err := l.ask(from, network, to); err == nil {
			t.Errorf("%s reached %s at %s/%s", from, name, to, network)
		}
	}

	for _, to := range []string{hostAddress + ":8443", "[fd99::1]:8443", floating + ":8443", public + ":8443", hostAddress + ":81", public + ":81"} {
		name, seen, err := l.ask(client, "tcp", to)
		if err != nil || name != "host" || seen != "10.20.0.100" && seen != six("10.20.0.100") {
			t.Errorf("%s: %q saw %q (%v), want the host to see the container", to, name, seen, err)
		}
		refused(internal, "tcp", to)
	}
	for _, to := range []string{floating + ":8080", public + ":8080"} {
		if _, _, err := l.ask(client, "tcp", to); err != nil {
			t.Errorf("published port %s: %v", to, err)
		}
		refused(internal, "tcp", to)
	}
	for _, to := range []string{hostAddress + ":22", "[fd99::1]:22", public + ":22", hostAddress + ":82", floating + ":81", "[fd99::1]:81"} {
		refused(client, "tcp", to)
	}
	refused(client, "udp", hostAddress+":8443")

	l.config.Router = nil
	l.set()
	refused(client, "tcp", hostAddress+":8443")
}

func TestIsolatedAddressesOmitContainersWithHostAccess(t *testing.T) {
	cfg := dualShop(1)
	cfg.Endpoints[0].Hosts = []swarm.Host{{Name: "node", Address: hostGateway}}
	if got, want := fmt.Sprint(cfg.IsolatedAddresses()), "[10.20.0.100/24 fd00:20::a14:64/64]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestContainerReachesItsOwnPublishedPortWithBridgeFiltering(t *testing.T) {
	t.Parallel()
	l := newDualShop(t)
	l.run("host", "sysctl", "-qw", "net.bridge.bridge-nf-call-iptables=1", "net.bridge.bridge-nf-call-ip6tables=1")
	reach := func() {
		t.Helper()
		for _, to := range []string{hostAddress + ":8080", "10.20.0.1:8080", "[fd99::1]:8080"} {
			for _, protocol := range []string{"tcp", "udp"} {
				if got := l.spread(web(1), protocol, to, 6); !maps.Equal(got, evenly(2)) {
					t.Errorf("%s %s: %v, want 2 each", protocol, to, got)
				}
			}
		}
	}
	reach()

	// An earlier release left its containers' ports like this.
	l.run("host", "sh", "-ec", `for port in $(ip -br link show type veth | grep -o '^gsv[^@]*'); do bridge link set dev $port hairpin off; done`)
	_, err := l.network.Check(t.Context())
	check(t, err)
	reach()
}
