package operations

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

// simulatedProxy keeps the routing table that its agent gave it. Like the real one, it outlives the daemon.
type simulatedProxy struct{ table atomic.Pointer[router.Table] }

func (*simulatedProxy) Listen(_, _ []netip.AddrPort) map[netip.AddrPort]string { return nil }

func (p *simulatedProxy) Serve(table *router.Table) error {
	p.table.Store(table)
	return nil
}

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
func (c *simulatedCluster) request(node, domain string) (string, error) {
	proxy := &c.node(node).proxy
	service := proxy.route(domain)
	if service == "" {
		return "", errors.New("404: no route")
	}
	for began := time.Now(); ; time.Sleep(queueTimeout / 2) {
		backends := proxy.backends(service)
		for _, k := range c.serving() {
			if slices.Contains(backends, swarm.TaskID(k.id)) {
				return k.service(), nil
			}
		}
		if time.Since(began) >= queueTimeout {
			return "", fmt.Errorf("503: no backend of %s serves: %v", service, backends)
		}
	}
}
