package operations

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

// simulatedProxy keeps the routing table that its agent gave it. Like the real one, it outlives the daemon.
type simulatedProxy struct {
	cluster *simulatedCluster
	table   atomic.Pointer[router.Table]
	network atomic.Pointer[network.Config]
	failed  chan []swarm.ServiceID
	waiting chan []swarm.StackName
	active  sync.Map // time.Time by stack: the last request, or change of its idle state
}

// withoutSamples adds the method Outcomes to a proxy. It counts no requests, so releases are judged by their roots.
// Summary is internal to the agent, and must be inferred from the real proxy's method.
type withoutSamples[Summary any] struct{ *simulatedProxy }

func (withoutSamples[Summary]) Outcomes(swarm.ServiceID, time.Duration) ([]Summary, error) {
	return nil, nil
}

func asRouter[Summary any](p *simulatedProxy, _ func(*router.Client, swarm.ServiceID, time.Duration) ([]Summary, error)) nodeagent.Router {
	return withoutSamples[Summary]{p}
}

func (p *simulatedProxy) Failed() <-chan []swarm.ServiceID { return p.failed }

func (p *simulatedProxy) setNetwork(config network.Config) { p.network.Store(&config) }

// RequestRoot asks the replica that the node's network has at an address.
func (p *simulatedProxy) RequestRoot(_ context.Context, route swarm.Route, address string, port swarm.RoutePort) (swarm.RootResponse, bool) {
	if len(route.Rule.Hosts()) == 0 || route.Rule.Hosts()[0] == "localhost" { // nothing listens on the published ports
		return swarm.RootResponse{}, false
	}
	var tasks []swarm.TaskID
	for _, service := range p.network.Load().Services {
		for _, b := range slices.Concat(service.Backends, service.Others) {
			numbered := service.NumberedPorts(b)
			if network.RoutedAddress(b, slices.Index(numbered[:], port.Port)).String() == address {
				tasks = append(tasks, b.Task)
			}
		}
	}
	root := swarm.RootResponse{Route: route.Name, URL: route.Rule.Hosts()[0] + "/", Status: http.StatusOK}
	if working, failing := p.cluster.respond(tasks); len(failing) > 0 {
		root.Status = http.StatusInternalServerError
	} else if len(working) == 0 {
		root.Status, root.Error = http.StatusBadGateway, "connection refused"
	}
	return root, true
}

// respond sends a request to each of the tasks that serve, and returns those that succeed and those that return 500.
func (c *simulatedCluster) respond(tasks []swarm.TaskID) (working, failing []container) {
	for _, k := range c.serving() {
		switch {
		case !slices.Contains(tasks, swarm.TaskID(k.id)):
		case k.returns500():
			failing = append(failing, k)
		default:
			working = append(working, k)
		}
	}
	return working, failing
}

func (*simulatedProxy) Listen(_, _ []netip.AddrPort) map[netip.AddrPort]string { return nil }

func (p *simulatedProxy) Serve(table *router.Table) error {
	for _, target := range table.Targets {
		if target.Idling != p.idling(target.Service) {
			p.active.Store(target.Service.Stack(), time.Now())
		}
	}
	p.table.Store(table)
	return nil
}

func (*simulatedProxy) Listeners() []netip.AddrPort             { return nil }
func (*simulatedProxy) Faults() ([]string, error)               { return nil, nil }
func (*simulatedProxy) Traffic() ([]swarm.TrafficReport, error) { return nil, nil }
func (p *simulatedProxy) Waiting() <-chan []swarm.StackName     { return p.waiting }

func (*simulatedProxy) Find(string) (swarm.FoundRoute, error) {
	return swarm.FoundRoute{}, errors.ErrUnsupported
}

// Quiet returns the time since the last request to each stack of a preview, or 0 if it has no route.
func (p *simulatedProxy) Quiet(stacks []swarm.StackName) ([]time.Duration, error) {
	quiet := make([]time.Duration, len(stacks))
	for i, stack := range stacks {
		if last, known := p.active.Load(stack); known {
			quiet[i] = time.Since(last.(time.Time))
		}
	}
	return quiet, nil
}

func (p *simulatedProxy) idling(service swarm.ServiceID) (state swarm.Idling) {
	if table := p.table.Load(); table != nil {
		for _, target := range table.Targets {
			if target.Service == service {
				state = target.Idling
			}
		}
	}
	return state
}

func (p *simulatedProxy) networksOf(task swarm.TaskID) (networks []string) {
	for _, endpoint := range p.network.Load().Endpoints {
		for _, address := range endpoint.Addresses {
			if endpoint.Task == task {
				networks = append(networks, string(address.Network))
			}
		}
	}
	return networks
}

// wakeTimeout is how long the real proxy holds a request for a preview that was idle.
const wakeTimeout = 30 * time.Second

// route returns the service that gets a domain's requests, or "".
func (p *simulatedProxy) route(domain string) (service swarm.ServiceID) {
	table, priority := p.table.Load(), 0
	if table == nil {
		return ""
	}
	for _, entry := range table.Routes {
		if slices.Contains(entry.Route.Rule.Hosts(), domain) && (service == "" || entry.Route.Priority > priority) {
			service, priority = entry.Service, entry.Route.Priority
		}
	}
	return service
}

func (p *simulatedProxy) backends(service swarm.ServiceID) (backends []swarm.TaskID) {
	for _, target := range p.table.Load().Targets {
		if target.Service == service {
			backends = append(backends, sortedKeys(target.Replicas)...)
		}
	}
	return backends
}

// request chooses a route once, and waits for one of its backends until queueTimeout, as the real proxy does.
// It asks for no login.
func (c *simulatedCluster) request(node, domain, _ string) (string, error) {
	proxy := &c.node(node).proxy
	service := proxy.route(domain)
	if service == "" {
		return "", errors.New("404: no route")
	}
	for began, timeout := time.Now(), queueTimeout; ; time.Sleep(queueTimeout / 2) {
		proxy.active.Store(service.Stack(), time.Now())
		if proxy.idling(service) == swarm.IsIdle {
			timeout = wakeTimeout
			select {
			case proxy.waiting <- []swarm.StackName{service.Stack()}:
			default:
			}
		}
		backends := proxy.backends(service)
		if working, failing := c.respond(backends); len(failing) > 0 { // some visitor would reach that replica
			select {
			case proxy.failed <- []swarm.ServiceID{service}:
			default:
			}
			return "", serverError{service: string(service), partial: len(working) > 0}
		} else if len(working) > 0 {
			return working[0].service(), nil
		}
		if time.Since(began) >= timeout {
			return "", fmt.Errorf("503: no backend of %s serves: %v", service, backends)
		}
	}
}
