package nodeagent

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

// tables is a fake Router that records its last table.
type tables struct{ last atomic.Pointer[router.Table] }

func (r *tables) Listen(_, _ []netip.AddrPort) map[netip.AddrPort]string { return nil }

func (r *tables) Serve(t *router.Table) error {
	r.last.Store(t)
	return nil
}

func TestRouterUsesNodeResolvers(t *testing.T) {
	fake := new(tables)
	agent := New(Config{Router: fake, Keys: t.TempDir(), Upstream: []string{"192.0.2.53", "192.0.2.54:5353"}})
	serve := func() []string {
		t.Helper()
		config := network.Config{Services: []swarm.AssignedService{{ID: "shop/web", Routes: []swarm.Route{{Name: "web", TLS: true, Port: 80}}}}}
		if err := agent.serveRoutes(t.Context(), config); err != nil {
			t.Fatal(err)
		}
		return fake.last.Load().Settings.Resolvers
	}
	if got, want := serve(), []string{"192.0.2.53:53", "192.0.2.54:5353"}; !slices.Equal(got, want) || agent.upstream.changed() {
		t.Errorf("resolvers = %q, want %q", got, want)
	}
	agent.upstream.current.Use([]string{"192.0.2.55"})
	if !agent.upstream.changed() {
		t.Error("changed() = false after the node's resolvers changed")
	}
	if got := serve(); !slices.Equal(got, []string{"192.0.2.55:53"}) || agent.upstream.changed() {
		t.Errorf("resolvers after the change = %q", got)
	}
}

// Two routes share a port in the new revision but had different ports in the old one. Each replica
// must be reached on the ports of its own revision.
func TestRoutesUseEachRevisionsPorts(t *testing.T) {
	older := map[string]swarm.RoutePort{"admin": {Port: 9090}, "web": {Port: 8443, Scheme: swarm.SchemeHTTPS}}
	s := swarm.AssignedService{ID: "shop/web", Routes: []swarm.Route{{Name: "admin", TLS: true, Port: 8080}, {Name: "also", TLS: true, Port: 8080}, {Name: "web", TLS: true, Port: 8080}}, Backends: []swarm.Backend{
		{Task: "new", Entrance: "10.0.0.1"}, {Task: "old", Entrance: "10.0.0.2", Ports: older},
	}}
	if ports := s.RoutedPorts(); !slices.Equal(ports, []uint16{8080, 8443, 9090}) {
		t.Errorf("RoutedPorts = %v", ports)
	}
	table := routingTable([]swarm.AssignedService{s})
	if len(table.Targets) != 3 || !table.Routes[1].Apart || !table.Routes[2].Apart || table.Routes[0].Apart {
		t.Fatalf("unexpected table %+v", table)
	}
	ports := s.NumberedPorts(s.Backends[1])
	for i, want := range []string{"127.%d.0.2:2560", "127.%d.0.2:2560", "https://127.%d.0.2:2560"} {
		port := []uint16{9090, 8080, 8443}[i]
		want = fmt.Sprintf(want, 112+slices.Index(ports[:], port))
		if to := table.Targets[i].Replicas; to["old"] != want || to["new"] != table.Targets[0].Replicas["new"] {
			t.Errorf("route %s has upstreams %v, want %s for the old replica", s.Routes[i].Name, to, want)
		}
	}
}

func TestForwardAuthResolvesAcrossStacks(t *testing.T) {
	proxy := []swarm.Address{{Network: "proxy", IP: "10.0.0.2"}}
	forwardAuth := func(url string) swarm.RouteStep { return swarm.RouteStep{Ask: &swarm.ForwardAuth{URL: url}} }
	table := routingTable([]swarm.AssignedService{
		{ID: "authelia/authelia", VIPs: proxy, Routes: []swarm.Route{{Name: "login", TLS: true, Port: 9091}}},
		{ID: "shop/auth", Routes: []swarm.Route{{Name: "auth:4181", Port: 4181}}},
		{ID: "shop/web", VIPs: proxy, Routes: []swarm.Route{{Name: "web", TLS: true, Port: 80, Steps: []swarm.RouteStep{
			forwardAuth("http://authelia_authelia:9091/api/verify"), forwardAuth("http://auth:4181"), forwardAuth("https://auth.example.org"),
		}}}},
	})
	want := map[string]swarm.ServiceID{"authelia_authelia": "authelia/authelia", "auth": "shop/auth"}
	if len(table.Routes) != 2 || !maps.Equal(table.Routes[1].Asked, want) {
		t.Errorf("unexpected routes %+v", table.Routes)
	}
	if len(table.Targets) != 3 || table.Targets[0].Port != 9091 || table.Targets[1].Port != 4181 {
		t.Errorf("unexpected targets %+v", table.Targets)
	}
}
