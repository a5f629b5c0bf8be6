package claims_test

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync/compose/routes/overlap"
	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/swarm"
)

func routesFor(host string) []swarm.Route {
	if host == "*" {
		return []swarm.Route{{Name: "all", Rule: swarm.RouteRule{Match: swarm.MatchPrefix, Values: []string{"/"}}}}
	}
	return []swarm.Route{{Name: "web", Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: []string{host}}}}
}

func TestOneCommandSharesAllHostNamesOfAService(t *testing.T) {
	taken := append(routesFor("a.test"), routesFor("b.test")...)
	others := []swarm.Endpoint{{Service: "blog/web", Routes: taken}}
	_, err := claims.Hosts("shop/web", append(routesFor("free.test"), taken...), nil, others, nil, overlap.Hides)
	const want = "`gitswarm policy grant shop/web host-name a.test + shop/web host-name b.test`"
	if err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

// Only a grant in the cluster's configuration lets stacks share a host name.
func TestHostNameBelongsToOneStack(t *testing.T) {
	others := []swarm.Endpoint{
		{Service: "blog/web", Routes: routesFor("blog.example.org")}, {Service: "shop/web", Routes: routesFor("shop.example.org")}, {Service: "api/web", Routes: routesFor("both.example.org")},
	}
	grants := []swarm.Grant{
		{Stack: "api", Rule: claims.HostName, Value: "Both.example.org"},
		{Stack: "proxy", Service: "all", Rule: claims.HostName},
		{Stack: "shop", Rule: "privileged"},
	}
	for _, c := range []struct {
		name, holder, host string
		id                 swarm.ServiceID
		previous           []swarm.Route
		shared             bool
	}{
		{name: "held by another stack", id: "shop/api", host: "Blog.Example.org", holder: "blog/web"},
		{name: "held by the same stack", id: "shop/api", host: "shop.example.org"},
		{name: "unclaimed", id: "shop/api", host: "new.example.org"},
		{name: "already shared through a revoked grant", id: "shop/api", host: "blog.example.org", previous: routesFor("blog.example.org")},
		{name: "holder has a grant", id: "shop/api", host: "both.example.org"},
		{name: "grant for another name", id: "api/web", host: "blog.example.org", holder: "blog/web"},
		{name: "grant for all names", id: "proxy/all", host: "blog.example.org"},
		{name: "grant for another service", id: "proxy/web", host: "blog.example.org", holder: "blog/web"},
		{name: "catch-all claims no name", id: "shop/api", host: "*"},
		{name: "catch-all with a grant includes other stacks' hosts", id: "proxy/all", host: "*", shared: true},
		{name: "grant for one name does not cover a catch-all", id: "api/web", host: "*"},
	} {
		routes, err := claims.Hosts(c.id, routesFor(c.host), c.previous, others, grants, overlap.Hides)
		if (err != nil) != (c.holder != "") || err != nil && !strings.Contains(err.Error(), "belongs to "+c.holder+";") {
			t.Errorf("%s: %s claims %s: got %v, want holder %q", c.name, c.id, c.host, err, c.holder)
		}
		if routes[0].Shared != c.shared {
			t.Errorf("%s: route of %s has Shared = %t", c.name, c.id, routes[0].Shared)
		}
	}
}

// When two stacks share a host name, an x-gitswarm.http route would take all requests from a
// narrower label route, bypassing its authentication.
func TestRouteCannotShadowAnotherStack(t *testing.T) {
	host := func(name string) swarm.RouteRule {
		return swarm.RouteRule{Match: swarm.MatchHost, Values: []string{name}}
	}
	withPrefix := func(name, path string) swarm.RouteRule {
		return swarm.RouteRule{Match: swarm.MatchAll, Rules: []swarm.RouteRule{host(name), {Match: swarm.MatchPrefix, Values: []string{path}}}}
	}
	native := func(priority int, rule swarm.RouteRule) swarm.Route {
		return swarm.Route{Name: "web", TLS: true, Priority: priority, Rule: rule}
	}
	label := func(rule swarm.RouteRule) swarm.Route {
		return swarm.Route{Name: "admin", TLS: true, Priority: 60, Rule: rule, Labels: true}
	}
	grants := []swarm.Grant{{Stack: "shop", Rule: claims.HostName}, {Stack: "ops", Rule: claims.HostName}}
	for _, c := range []struct {
		name     string
		route    swarm.Route
		previous []swarm.Route
		theirs   swarm.Route
		hidden   bool
	}{
		{name: "shadows a narrower route", route: native(10001, host("a.org")), theirs: label(withPrefix("a.org", "/admin")), hidden: true},
		{name: "shadowed by a wider route", route: label(withPrefix("a.org", "/admin")), theirs: native(10001, host("a.org")), hidden: true},
		{name: "already deployed", route: native(10001, host("a.org")), previous: []swarm.Route{native(10001, host("a.org"))}, theirs: label(withPrefix("a.org", "/admin"))},
		{name: "disjoint paths", route: native(10005, withPrefix("a.org", "/api")), theirs: label(withPrefix("a.org", "/admin"))},
		{name: "other route has higher priority", route: native(10, host("a.org")), theirs: label(withPrefix("a.org", "/admin"))},
		{name: "longest path wins between x-gitswarm.http routes", route: native(10001, host("a.org")), theirs: native(10007, withPrefix("a.org", "/admin"))},
		{name: "exact host wins over *.a.org", route: native(5001, host("*.a.org")), theirs: label(withPrefix("www.a.org", "/admin"))},
	} {
		_, err := claims.Hosts("shop/web", []swarm.Route{c.route}, c.previous, []swarm.Endpoint{{Service: "ops/admin", Routes: []swarm.Route{c.theirs}}}, grants, overlap.Hides)
		if (err != nil) != c.hidden {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
