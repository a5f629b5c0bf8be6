package nodeagent

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestPreviewDomainsResolveLocallyOnlyIfTheNodeServesThem(t *testing.T) {
	web := swarm.AssignedService{
		ID: "pr-1-shop/web", Routes: []swarm.Route{{Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: []string{"pr-1.shop.org"}}}},
		Preview: &swarm.AssignedPreview{Access: swarm.PreviewAccess{Stacks: []swarm.StackName{"pr-1-jobs", "pr-1-shop"}}},
	}
	for _, c := range []struct {
		listener  string
		balancers []string
		local     bool
	}{
		{"0.0.0.0:443", nil, true},
		{"10.0.0.1:443", nil, true},
		{"10.0.0.2:443", nil, false},
		{"0.0.0.0:8443", nil, false},
		{"0.0.0.0:443", []string{"10.0.0.9/32"}, false},
	} {
		config := network.Config{
			Node: "n", Nodes: []swarm.AssignedNode{{ID: "n", DataPath: "10.0.0.1:4789"}}, Router: []netip.AddrPort{netip.MustParseAddrPort(c.listener)},
			Endpoints: []network.Endpoint{{Service: "pr-1-jobs/worker"}, {Service: "shop/web"}},
		}
		keepPreviewRequestsLocal(config, swarm.Assignment{Services: []swarm.AssignedService{web}, Balancers: c.balancers})
		if slices.Contains(config.Endpoints[0].LocalDomains, "pr-1.shop.org") != c.local || len(config.Endpoints[1].LocalDomains) > 0 {
			t.Errorf("%+v: got %+v", c, config.Endpoints)
		}
	}
}
