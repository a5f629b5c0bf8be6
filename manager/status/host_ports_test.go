package status

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestTakenProxyPortsCountOnlyIfNoWayInRemains(t *testing.T) {
	taken := swarm.HostPort{Port: swarm.Port{Published: 80}, Taken: "nginx has it"}
	both, route := []swarm.HostPort{taken, taken}, []swarm.Route{{TLS: true}}
	onlyHTTP := []swarm.HostPort{{}, {Secure: true, Publisher: "edge/traefik"}}
	for name, c := range map[string]struct {
		second    []swarm.HostPort // the first node has lost both ports
		web       swarm.Service
		httpNodes string
		balancers []string
		cutOff    bool
	}{
		"all ports are taken":           {second: both, web: swarm.Service{Routes: route}, cutOff: true},
		"the other node has no routes":  {web: swarm.Service{Routes: route}, httpNodes: "edge", cutOff: true},
		"the other node has yet to try": {web: swarm.Service{Routes: route}},
		"the HTTPS port is free":        {second: []swarm.HostPort{taken, {Secure: true}}, web: swarm.Service{Routes: route}},
		"a stack has the HTTPS port":    {second: onlyHTTP, web: swarm.Service{Routes: route}, cutOff: true},
		"the route needs only HTTP":     {second: onlyHTTP, web: swarm.Service{Routes: []swarm.Route{{Plain: true}}}},
		"a balancer terminates TLS":     {second: onlyHTTP, web: swarm.Service{Routes: route}, balancers: []string{"10.0.0.0/8"}},
		"nginx may forward to a port":   {second: both, web: swarm.Service{Routes: route, Ports: []swarm.Port{{Published: 8080}}}},
		"Traefik may serve the labels":  {second: both, web: swarm.Service{Routes: []swarm.Route{{Labels: true}}}},
		"the service has no route":      {second: both},
	} {
		s := Snapshot{
			Nodes: []swarm.Node{
				{ID: "a", State: swarm.NodeReady, Labels: map[string]string{"edge": ""}, Description: swarm.NodeDescription{HostPorts: both}},
				{ID: "b", State: swarm.NodeReady, Description: swarm.NodeDescription{HostPorts: c.second}},
			},
			Content:   func(swarm.Digest) (*swarm.Stack, bool) { return &swarm.Stack{Services: []swarm.Service{c.web}}, true },
			httpNodes: c.httpNodes,
			cluster:   swarm.Cluster{Settings: swarm.ClusterSettings{Balancers: c.balancers}},
		}
		rendered := swarm.Rendered{Content: "sha256:1"}
		if text := s.lacksProxy(swarm.StackRecord{Name: "shop", Accepted: rendered, Healthy: rendered}, c.web); text != "" != c.cutOff {
			t.Errorf("%s: got %q", name, text)
		}
	}
}
