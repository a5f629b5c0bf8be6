// Package routes builds the HTTP routes (ingress) of a stack from x-gitswarm.http and from Traefik
// 2 and 3 labels. It fails closed: a route whose labels are not fully understood is disabled, with
// the reason in Route.Closed.
package routes

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// maxRoutes is the maximum number of routes in a stack.
const maxRoutes = 1000

// Given is the routing configuration of one Compose service.
type Given struct {
	Service         string
	HTTP            any      // decoded x-gitswarm.http; nil if absent, "" if it has no value
	Line            int      // line of x-gitswarm.http
	Labels          []Label  // service labels (deploy.labels)
	ContainerLabels []Label  // container labels (labels)
	Ports           []uint16 // exposed or published TCP ports

	Started   []swarm.StartOption // static configuration, if the service is Traefik
	Unread    string              // file or directory with static configuration that could not be read
	Published map[uint16]uint16   // maps a container TCP port to its published port, or to 0 if it is published on only one address

	// LoadPage returns the reference to the content of an error or maintenance page, given its
	// Compose key and file name. If it is nil, routes refer to pages by file name.
	LoadPage func(rule, name string) swarm.Digest
}

// Label is a label with its source position.
type Label struct {
	Name, Value string // already interpolated, so $$ has become $
	File        string
	Line        int
}

// builder accumulates the routes and findings of a stack.
type builder struct {
	stack    string
	services []Given
	routes   map[string][]swarm.Route // by service
	findings []swarm.Finding
	static   staticConfig
}

// Read returns the routes of each service in a stack, along with findings for rejected values,
// labels that have no effect and disabled routes. A finding without a File refers to
// x-gitswarm.http.
func Read(stack string, services []Given) (map[string][]swarm.Route, []swarm.Finding) {
	r := &builder{stack: strings.ToLower(stack), services: slices.Clone(services), routes: make(map[string][]swarm.Route)}
	slices.SortFunc(r.services, func(a, b Given) int { return strings.Compare(a.Service, b.Service) })
	r.static = findStaticConfig(r.services)
	for i := range r.services {
		from := &r.services[i]
		if from.HTTP = boolOrName(from.HTTP); from.HTTP != nil {
			r.parseNative(*from)
		}
	}
	r.parseLabels()
	r.addForwardAuthPorts()
	r.enforceLimit()
	r.uniquifyNames()
	return r.routes, dedupe(r.findings)
}

// dedupe removes duplicates, preserving order. Routes that share a middleware would otherwise
// repeat its findings.
func dedupe[T comparable](all []T) (unique []T) {
	seen := map[T]bool{}
	for _, item := range all {
		if !seen[item] {
			seen[item] = true
			unique = append(unique, item)
		}
	}
	return unique
}

// enforceLimit rejects a stack with more than maxRoutes routes, which bounds the load on nodes.
func (r *builder) enforceLimit() {
	count := 0
	for _, service := range slices.Sorted(maps.Keys(r.routes)) {
		count += len(r.routes[service])
		if count > maxRoutes {
			r.findings = append(r.findings, swarm.Finding{
				Rule: "services." + service, Class: swarm.Refused, Service: service,
				Text: fmt.Sprintf("the stack has more than %d routes; combine several hosts into one route", maxRoutes),
			})
			r.routes = map[string][]swarm.Route{}
			return
		}
	}
}

// uniquifyNames makes route names unique within the stack by adding a suffix: web, web-2.
func (r *builder) uniquifyNames() {
	taken := map[string]bool{}
	for _, service := range slices.Sorted(maps.Keys(r.routes)) {
		for i := range r.routes[service] {
			route := &r.routes[service][i]
			name := route.Name
			for n := 2; taken[route.Name]; n++ {
				route.Name = fmt.Sprintf("%s-%d", name, n)
			}
			taken[route.Name] = true
		}
	}
}

// PortsOf parses TCP ports in the form used by images and services, "80" or "80/tcp". It skips
// other protocols.
func PortsOf(texts []string) []uint16 {
	var ports []uint16
	for _, text := range texts {
		port, err := strconv.ParseUint(strings.TrimSuffix(text, "/tcp"), 10, 16)
		if err == nil && port > 0 && !slices.Contains(ports, uint16(port)) {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}

// NeedsPort reports whether route still needs its port set by WithPort.
func NeedsPort(route swarm.Route) bool {
	return route.Port == 0 && route.Scheme != swarm.SchemeNone && route.Closed == ""
}

// WithPort sets the port of a route that has none to the lowest TCP port that the image exposes, as
// Traefik does. If the image exposes no port, the route is disabled.
func WithPort(route swarm.Route, exposed []string) swarm.Route {
	if !NeedsPort(route) {
		return route
	}
	if ports := PortsOf(exposed); len(ports) > 0 {
		route.Port = slices.Min(ports)
	} else {
		route.Closed = "the port is not known: the image exposes none; write port: in x-gitswarm.http, or the label traefik.http.services." + route.Name + ".loadbalancer.server.port"
	}
	return route
}
