package nodeagent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"net/url"
	"slices"

	"github.com/gitswarm/gitswarm/internal/pathstats"
	"github.com/gitswarm/gitswarm/nodeagent/accesslog"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

// Router is the node's HTTP and HTTPS reverse proxy. It is implemented by router.Client.
type Router interface {
	Listen(plain, secure []netip.AddrPort) (taken map[netip.AddrPort]string) // sets the listen addresses for the next table; returns the reason for each failed bind
	Serve(*router.Table) error                                               // returns once the table is in effect
}

// reportWaitingPreviews notifies the managers of idle previews that have pending requests.
func (a *Agent) reportWaitingPreviews(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case previews := <-a.router.Waiting():
			a.outbox.want(previews)
		}
	}
}

// Requests reads the access log of the node's reverse proxy. It is implemented by accesslog.Log.
type Requests interface {
	Read(ctx context.Context, query swarm.LogQuery, emit func(swarm.LogLine) error) error
}

// pathCounter sums up an access log by path.
type pathCounter interface {
	Paths(context.Context, pathstats.Query) (*pathstats.Report, error)
}

var (
	_ Requests    = (*accesslog.Log)(nil)
	_ pathCounter = (*accesslog.Log)(nil)
)

type noAccessLog struct{}

func (noAccessLog) Paths(context.Context, pathstats.Query) (*pathstats.Report, error) {
	return &pathstats.Report{}, nil
}

// serveRoutes configures the node's router from the assignment. The router is not started until
// there is a route.
func (a *Agent) serveRoutes(ctx context.Context, config network.Config) error {
	if a.config.Router == nil {
		return nil
	}
	keys := keyCache{dir: a.config.Keys, fetch: a.blob, used: make(map[string]bool)}
	fetchCtx, cancel := context.WithTimeout(ctx, keyFetchTimeout)
	defer cancel()
	services, missing := keys.openRoutes(fetchCtx, config.Services)
	table := routingTable(services)
	a.addAPIRoute(table)
	if len(table.Routes) == 0 && !a.routing {
		a.routeHealth.SetServices(services) // for their published ports
		return nil
	}
	var err error
	table.Certificates, table.Settings, err = a.proxyTLSConfig(fetchCtx, keys)
	missing = errors.Join(missing, err)
	table.Settings.PreviewSecrets, err = keys.previewSecrets(fetchCtx, table.Previews, config)
	missing = errors.Join(missing, err, keys.prune())
	table.Pages, err = a.loadPages(fetchCtx, services)
	missing = errors.Join(missing, err)
	table.Settings.Resolvers = a.upstream.apply()
	table.Settings.Containers, table.Settings.NATAddress = config.IsolatedAddresses(), config.NATAddress()
	if a.hostPorts.listen(a.config.Router, a.config.HTTP, config, len(table.Routes) > 0) {
		poke(a.rekey)
		for _, port := range a.hostPorts.get() {
			if !port.Answers() {
				a.log.Warn("reverse proxy cannot listen on port", "port", port.Port.Published, "publisher", port.Publisher, "err", port.Taken)
			}
		}
	}
	table.Settings.Listening = a.hostPorts.get()
	table.Settings.ClusterPorts = clusterPorts(config, a.hostPorts.get())
	if err := a.config.Router.Serve(table); err != nil {
		return fmt.Errorf("serve routes: %w", err)
	}
	a.routing = len(table.Routes) > 0
	a.routeHealth.SetServices(services)
	a.faults.logNew(a.router, a.log)
	return missing
}

// clusterPorts returns the node's ports that lead to the router or to a container.
func clusterPorts(config network.Config, hostPorts []swarm.HostPort) (ports []swarm.Port) {
	for _, port := range hostPorts {
		if port.Answers() {
			ports = append(ports, port.Port)
		}
	}
	for _, service := range config.Services {
		ports = append(ports, service.Ports...)
	}
	for _, container := range config.Endpoints {
		ports = append(ports, container.Ports...)
	}
	slices.SortFunc(ports, func(a, b swarm.Port) int {
		return cmp.Or(cmp.Compare(a.Published, b.Published), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Address, b.Address))
	})
	return ports
}

// loggedFaults holds the router faults that have already been logged.
type loggedFaults []string

// logNew logs each of the router's faults once.
func (t *loggedFaults) logNew(r routerExtras, log *slog.Logger) {
	faults, err := r.Faults()
	if err != nil {
		return // retried with the next table
	}
	for _, fault := range faults {
		if !slices.Contains(*t, fault) {
			log.Warn("some HTTP routes cannot be served", "why", fault)
		}
	}
	*t = faults
}

// routingTable builds the router's table from the assigned services.
func routingTable(services []swarm.AssignedService) *router.Table {
	table := new(router.Table)
	for _, s := range services {
		if n := len(table.Previews); s.Preview != nil && (n == 0 || table.Previews[n-1].Stack != s.Preview.Stack) {
			table.Previews = append(table.Previews, *s.Preview) // a stack's services are adjacent
		}
		older := slices.ContainsFunc(s.Backends, func(b swarm.Backend) bool { return len(b.Ports) > 0 })
		byPort := make(map[uint16]map[swarm.TaskID]string)
		for _, route := range s.Routes {
			separate := false
			if shared, known := byPort[route.Port]; route.Port != 0 && (!known || older) {
				replicas := upstreamsOf(s, route)
				if separate = known && !maps.Equal(shared, replicas); separate {
					table.Targets = append(table.Targets, router.Target{Service: s.ID, Port: route.Port, Route: route.Name, Replicas: replicas, Idling: s.Idling, Split: s.Split})
				} else if !known {
					byPort[route.Port] = replicas
					table.Targets = append(table.Targets, router.Target{Service: s.ID, Port: route.Port, Replicas: replicas, Idling: s.Idling, Split: s.Split})
				}
			}
			if route.Plain || route.TLS { // other routes only register a service port with the router
				table.Routes = append(table.Routes, router.Entry{Stack: s.ID.Stack(), Service: s.ID, Route: route, Asked: forwardAuthServices(route, s, services), Apart: separate})
			}
		}
	}
	return table
}

// upstreamsOf returns the upstream address of each replica for a route. Each replica uses the port
// defined by its own revision.
func upstreamsOf(s swarm.AssignedService, route swarm.Route) map[swarm.TaskID]string {
	replicas := make(map[swarm.TaskID]string, len(s.Backends))
	for _, b := range routedBackends(s) {
		port, numbered := b.PortOf(route), s.NumberedPorts(b)
		at := network.RoutedAddress(b, slices.Index(numbered[:], port.Port))
		if !at.IsValid() {
			continue
		}
		replicas[b.Task] = at.String()
		if port.Scheme != route.Scheme {
			replicas[b.Task] = string(cmp.Or(port.Scheme, swarm.SchemeHTTP)) + "://" + at.String()
		}
	}
	return replicas
}

// forwardAuthServices returns the services in the cluster that the route calls for forward auth.
// The map key is the host name in the auth URL. Names are resolved as seen from s, the service that
// owns the route.
func forwardAuthServices(route swarm.Route, s swarm.AssignedService, services []swarm.AssignedService) map[string]swarm.ServiceID {
	var byHost map[string]swarm.ServiceID
	for _, step := range route.Steps {
		if step.Ask == nil {
			continue
		}
		authURL, err := url.Parse(step.Ask.URL)
		if err != nil {
			continue // the router reports the invalid URL
		}
		id := swarm.NewServiceID(s.ID.Stack(), authURL.Hostname())
		_, found := findService(services, id)
		if !found {
			id, found = dns.ServiceOf(authURL.Hostname(), s, services)
		}
		if found {
			if byHost == nil {
				byHost = make(map[string]swarm.ServiceID)
			}
			byHost[authURL.Hostname()] = id
		}
	}
	return byHost
}
