package routehealth

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/internal/outcomes"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	applyTimeout = 2 * time.Second
	maxRoots     = 8 // per service
	rootAttempts = 3 // so that an occasional error does not count as a failing root
)

var errOutdated = errors.New("the node has not applied the service's routes and replicas yet")

// Observe responds to the leader's query.
func (m *Monitor) Observe(ctx context.Context, q *observation.Query) (*observation.Report, error) {
	report := new(observation.Report)
	if m.proxy == nil {
		return report, nil
	}
	window := q.Window
	if q.Baseline { // the errors of a release that was just rolled back would excuse those of the next one
		m.mu.Lock()
		window = min(window, time.Since(m.countFrom[q.Service.Stack()]))
		m.mu.Unlock()
	}
	*report = m.count(q.Service, window)
	report.Warm = m.count(q.Service, q.WarmWindow).Visitors
	if q.Task == "" {
		return report, nil
	}
	service, err := m.awaitService(ctx, q)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	routes := m.observedRoutes(service, q.Withheld...)
	m.observing[q.Service]++
	m.mu.Unlock()
	defer m.endObservation(q.Service)
	routes = routes[:min(len(routes), maxRoots)]
	report.Roots = m.requestRoots(ctx, service, routes, q.Task, q.Timeout)
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case q.OldTask == "":
		m.noteRoots(q.Service, report.Roots)
	case slices.ContainsFunc(report.Roots, swarm.RootResponse.Failed):
		report.OldRoots = m.requestRoots(ctx, service, routes, q.OldTask, q.Timeout)
	}
	return report, nil
}

func (m *Monitor) endObservation(service swarm.ServiceID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.observing[service]--; m.observing[service] == 0 {
		delete(m.observing, service)
	}
}

func (m *Monitor) count(service swarm.ServiceID, window time.Duration) (sum observation.Report) {
	if window <= 0 {
		return sum
	}
	summaries, _ := m.proxy.Outcomes(service, window) // a proxy that restarts has lost its samples
	for _, summary := range summaries {
		sum.Visitors, sum.Overdue = sum.Visitors.Plus(summary.Counts), sum.Overdue || summary.Overdue
		sum.Ongoing = sum.Ongoing || time.Since(summary.LastFailure) < observation.OngoingWindow
	}
	return sum
}

// awaitService returns the service once the node knows what the leader asks about.
func (m *Monitor) awaitService(ctx context.Context, q *observation.Query) (*swarm.AssignedService, error) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	for {
		m.mu.Lock()
		service, applied := m.service(q.Service), m.applied
		m.mu.Unlock()
		if service != nil && wire.RoutesDigest(service.Routes) == q.Routes && !hasOutdatedTarget(service, q.Ports) {
			if _, known := service.BackendOf(q.Task); known {
				return service, nil
			}
		}
		select {
		case <-applied:
		case <-ctx.Done():
			return nil, errOutdated
		}
	}
}

// requestRoots requests the roots of routes from one replica.
func (m *Monitor) requestRoots(
	ctx context.Context, service *swarm.AssignedService, routes []swarm.Route, task swarm.TaskID, timeout time.Duration,
) []swarm.RootResponse {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	backend, _ := service.BackendOf(task)
	roots := make([]swarm.RootResponse, len(routes))
	var requests sync.WaitGroup
	for i, route := range routes {
		requests.Go(func() { roots[i] = m.requestRoot(ctx, service, route, backend) })
	}
	requests.Wait()
	roots = slices.DeleteFunc(roots, func(r swarm.RootResponse) bool { return r.Status == 0 })
	m.markAtypical(service.ID, roots)
	return roots
}

// requestRoot returns the zero value if the route has no root.
func (m *Monitor) requestRoot(ctx context.Context, service *swarm.AssignedService, route swarm.Route, backend swarm.Backend) (root swarm.RootResponse) {
	port, numbered := backend.PortOf(route), service.NumberedPorts(backend)
	address := network.RoutedAddress(backend, slices.Index(numbered[:], port.Port))
	published, isPort := publishedAddress(service, route)
	if isPort {
		address, port = published, swarm.RoutePort{Port: route.Port}
	}
	for attempt := 0; attempt < rootAttempts && address.IsValid(); attempt++ {
		next, ok := m.proxy.RequestRoot(ctx, route, address.String(), port)
		if !ok || attempt > 0 && ctx.Err() != nil {
			break
		}
		if root = next; !root.Failed() {
			break
		}
	}
	if isPort {
		root.URL, root.Atypical = route.Name, root.Error != ""
	}
	return root
}

// markAtypical applies what the node has seen before. A root that has worked is typical. One that has not is
// atypical if other URLs have, unless it hangs while visitors give up waiting too.
func (m *Monitor) markAtypical(service swarm.ServiceID, roots []swarm.RootResponse) {
	others := map[string]outcomes.Summary{}
	if slices.ContainsFunc(roots, swarm.RootResponse.Failed) {
		summaries, _ := m.proxy.Outcomes(service, 0)
		for _, summary := range summaries {
			others[summary.Route] = summary
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range roots {
		root, id := &roots[i], routeID{service, roots[i].Route}
		m.rootWorked[id] = m.rootWorked[id] || !root.Failed()
		allHang := observation.TimedOut(*root) && time.Since(others[root.Route].LastAbandoned) < expireAfter
		root.Atypical = !m.rootWorked[id] && (root.Atypical || others[root.Route].HasWorked && !allHang)
	}
}
