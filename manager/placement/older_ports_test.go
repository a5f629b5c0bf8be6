package placement

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// Each replica must receive requests on the port of its own revision, both while commits change the
// service's routes and after a rollback.
func TestReplicasKeepUpstreamPortOfTheirRevision(t *testing.T) {
	route := func(name, host, path string, port uint16) swarm.Route {
		rule := swarm.RouteRule{Match: swarm.MatchHost, Values: []string{host}}
		if path != "" {
			rule = swarm.RouteRule{Match: swarm.MatchAll, Rules: []swarm.RouteRule{rule, {Match: swarm.MatchPrefix, Values: []string{path}}}}
		}
		return swarm.Route{Name: name, Rule: rule, TLS: true, Port: port, Priority: len(path)}
	}
	withScheme := func(r swarm.Route, scheme swarm.RouteScheme) swarm.Route {
		r.Scheme = scheme
		return r
	}
	shop := func(port uint16) []swarm.Route { return []swarm.Route{route("web", "shop.example.org", "", port)} }
	type commit struct {
		spec   swarm.Digest // spec of the replicas that the commit starts
		routes []swarm.Route
		want   string // ports of the older replicas
	}
	for name, commits := range map[string][]commit{
		"port changed": {
			{"1", shop(8080), "[]"},
			{"2", shop(9090), "[{1 map[web:{8080 }]}]"},
			{"3", shop(7070), "[{1 map[web:{8080 }]} {2 map[web:{9090 }]}]"},
			{"1", shop(8080), "[{2 map[web:{9090 }]} {3 map[web:{7070 }]}]"},
		},
		"wrong port corrected": {{"1", shop(80), "[]"}, {"1", shop(8080), "[]"}},
		"protocol changed":     {{"1", shop(8080), "[]"}, {"2", []swarm.Route{withScheme(shop(8080)[0], swarm.SchemeHTTPS)}, "[{1 map[web:{8080 }]}]"}},
		"route prepended": {
			{"1", shop(8080), "[]"},
			{"2", []swarm.Route{route("web", "shop.example.org", "/api", 9090), route("web-2", "shop.example.org", "", 8000)}, "[{1 map[web:{8080 } web-2:{8080 }]}]"},
		},
		"path split off": {
			{"1", []swarm.Route{route("web", "shop.example.org", "", 8080), route("web-2", "shop.example.org", "/static", 8081)}, "[]"},
			{"2", []swarm.Route{route("web", "shop.example.org", "", 8080), route("web-2", "shop.example.org", "/static", 8081), route("web-3", "shop.example.org", "/api", 9090)}, "[{1 map[web-3:{8080 }]}]"},
		},
		"domain changed":    {{"1", shop(8080), "[]"}, {"2", []swarm.Route{route("web", "www.example.org", "", 9090)}, "[{1 map[web:{8080 }]}]"}},
		"new domain added":  {{"1", shop(8080), "[]"}, {"2", append(shop(8080), route("admin", "admin.example.org", "", 9090)), "[]"}},
		"only spec changed": {{"1", shop(8080), "[]"}, {"2", shop(8080), "[]"}},
	} {
		endpoint, tasks := swarm.Endpoint{Service: "shop/web"}, []*swarm.Task{{Service: "shop/api", Spec: "other", Status: swarm.TaskStatus{State: swarm.TaskHealthy}}}
		for i, c := range commits {
			for range 2 { // the result must be stable during the rollout
				endpoint.Older = olderPorts(endpoint, swarm.Endpoint{Routes: c.routes}, c.spec, slices.Values(tasks))
				endpoint.Routes = c.routes
				if got := fmt.Sprint(endpoint.Older); got != c.want {
					t.Errorf("%s: after commit %d: got older ports %s, want %s", name, i+1, got, c.want)
				}
			}
			tasks = append(tasks, &swarm.Task{Service: "shop/web", Spec: c.spec, Status: swarm.TaskStatus{State: swarm.TaskHealthy}})
		}
		endpoint.Older = olderPorts(endpoint, endpoint, commits[len(commits)-1].spec, slices.Values(tasks[len(tasks)-1:]))
		if len(endpoint.Older) > 0 {
			t.Errorf("%s: got %v after the old replicas stopped, want none", name, endpoint.Older)
		}
	}
}

func TestReplicasKeepTheTargetOfAPublishedPort(t *testing.T) {
	endpoint := swarm.Endpoint{Service: "shop/web"}
	var tasks []*swarm.Task
	targets := map[swarm.Digest]uint16{"1": 8000, "2": 9000, "3": 7000}
	for _, spec := range []swarm.Digest{"1", "2", "2", "3", "1"} {
		port := swarm.Port{Published: 8080, Target: targets[spec]}
		next := swarm.Endpoint{Service: "shop/web", Ports: []swarm.Port{port}}
		next.Older = olderPorts(endpoint, next, spec, slices.Values(tasks))
		endpoint = next
		tasks = append(tasks, &swarm.Task{Service: "shop/web", Spec: spec, Status: swarm.TaskStatus{State: swarm.TaskHealthy}})
		for _, task := range tasks {
			if got := knownPorts(endpoint, task.Spec).TargetOf(port); got != targets[task.Spec] {
				t.Errorf("with revision %s, a replica of %s gets connections on port %d", spec, task.Spec, got)
			}
		}
	}
}
