// Package routehealth reports to the managers how the routes on one node respond: on request during a rollout, and by
// itself while a route's requests keep failing. It does nothing as long as no request fails, and it does not
// judge releases.
package routehealth

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/internal/outcomes"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	checkInterval   = time.Second
	rootTimeout     = 10 * time.Second
	slowRootTimeout = 30 * time.Second // after a timeout, so that a slow root does not count as a failing one
	maxRootDelay    = 10 * time.Second // between two requests for a root that fails
	maxReported     = 200              // routes; a node's description is limited
)

// Proxy is the node's reverse proxy.
type Proxy interface {
	Failed() <-chan []swarm.ServiceID
	Outcomes(service swarm.ServiceID, window time.Duration) ([]outcomes.Summary, error)
	RequestRoot(ctx context.Context, route swarm.Route, address string, port swarm.RoutePort) (swarm.RootResponse, bool)
}

// Monitor watches the services whose requests have failed.
type Monitor struct {
	proxy   Proxy
	file    string // keeps the result of Failing while the daemon restarts
	changed func() // called when the result of Failing changes
	wake    chan struct{}

	mu         sync.Mutex
	services   []swarm.AssignedService // sorted; nil until SetServices
	applied    chan struct{}           // closed when services is replaced
	countFrom  map[swarm.StackName]time.Time
	watches    map[routeID]*watch
	observing  map[swarm.ServiceID]int // the leader's queries in progress, which request the roots too
	rootWorked map[routeID]bool        // of each root that was requested: it has worked at some time
	failing    []swarm.FailingRoute
}

type routeID struct {
	service swarm.ServiceID
	name    string
}

// New returns a Monitor without services. With a nil proxy, it observes nothing.
func New(proxy Proxy, file string, changed func()) *Monitor {
	m := &Monitor{
		proxy: proxy, file: file, changed: changed, wake: make(chan struct{}, 1), applied: make(chan struct{}),
		countFrom: map[swarm.StackName]time.Time{}, watches: map[routeID]*watch{}, rootWorked: map[routeID]bool{},
		observing: map[swarm.ServiceID]int{},
	}
	if proxy != nil {
		_, _ = atomicfile.ReadJSON(file, &m.failing) // otherwise, the next failed request brings them back
	}
	for _, f := range m.failing {
		id := routeID{f.Service, f.Route}
		m.watches[id], m.rootWorked[id] = &watch{since: f.Since, reported: true, percent: f.Percent, root: f.Root}, f.Root.Failed()
	}
	return m
}

// SetServices records what the proxy has applied. Requests from before a stack got new replicas or routes no
// longer count.
func (m *Monitor) SetServices(services []swarm.AssignedService) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(m.countFrom, func(_ swarm.StackName, at time.Time) bool { return now.Sub(at) > observation.MaxWindow })
	sameTask := func(a, b swarm.Backend) bool { return a.Task == b.Task }
	for i := range services {
		s := &services[i]
		old := m.service(s.ID)
		if old != nil && (!slices.EqualFunc(old.Backends, s.Backends, sameTask) || !reflect.DeepEqual(old.Routes, s.Routes)) {
			m.countFrom[s.ID.Stack()] = now
			m.followRenamedRoutes(old, s)
		}
	}
	if m.services = services; services == nil {
		m.services = []swarm.AssignedService{}
	}
	if len(m.watches) > 0 {
		m.wakeUp()
	}
	maps.DeleteFunc(m.rootWorked, func(id routeID, _ bool) bool { return m.service(id.service) == nil })
	close(m.applied)
	m.applied = make(chan struct{})
}

// followRenamedRoutes keeps watching a route that has a new name, as it does while it waits for a handover. The
// caller holds mu.
func (m *Monitor) followRenamedRoutes(old, next *swarm.AssignedService) {
	for _, was := range old.Routes {
		from := routeID{old.ID, was.Name}
		sharesHost := func(r swarm.Route) bool {
			hosts := was.Rule.Hosts()
			return reflect.DeepEqual(r.Rule, was.Rule) || slices.ContainsFunc(r.Rule.Hosts(), func(h string) bool { return slices.Contains(hosts, h) })
		}
		if m.watches[from] == nil || slices.ContainsFunc(next.Routes, func(r swarm.Route) bool { return r.Name == was.Name }) {
			continue
		}
		for _, route := range next.Routes {
			if to := (routeID{next.ID, route.Name}); sharesHost(route) && m.watches[to] == nil {
				w := *m.watches[from]
				w.requesting = false // a request in progress ends the old watch's
				m.watches[to], m.rootWorked[to] = &w, m.rootWorked[from]
			}
		}
	}
}

// service returns an immutable service, or nil. The caller holds mu.
func (m *Monitor) service(id swarm.ServiceID) *swarm.AssignedService {
	byID := func(s swarm.AssignedService, id swarm.ServiceID) int { return cmp.Compare(s.ID, id) }
	if at, found := slices.BinarySearchFunc(m.services, id, byID); found {
		return &m.services[at]
	}
	return nil
}

// Failing returns the routes whose requests keep failing. It changes seldom, because each change is a Raft entry.
func (m *Monitor) Failing() []swarm.FailingRoute {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.failing
}

// Run checks the watched routes until ctx is done.
func (m *Monitor) Run(ctx context.Context) error {
	if m.proxy == nil {
		return nil
	}
	var requests sync.WaitGroup
	defer requests.Wait()
	var tick <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case services := <-m.proxy.Failed():
			m.watchServices(services)
		case <-m.wake:
		case <-tick:
			if tick = nil; !m.checkAll(ctx, &requests) {
				continue
			}
		}
		if tick == nil {
			tick = time.After(checkInterval)
		}
	}
}

func (m *Monitor) watchServices(ids []swarm.ServiceID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range ids {
		if s := m.service(id); s != nil {
			for _, route := range s.Routes {
				m.watch(routeID{id, route.Name})
			}
		}
	}
}

// watch returns the watch of a route, which it creates if necessary. The caller holds mu.
func (m *Monitor) watch(id routeID) *watch {
	if m.watches[id] == nil {
		m.watches[id] = new(watch)
	}
	return m.watches[id]
}

func (m *Monitor) wakeUp() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// checkAll updates the result of Failing, and reports whether any route must be checked again.
func (m *Monitor) checkAll(ctx context.Context, requests *sync.WaitGroup) (active bool) {
	summaries := m.summarize()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.services == nil {
		return false
	}
	var failing []swarm.FailingRoute
	now := time.Now()
	for id, w := range m.watches {
		service, route, open := m.openRoute(id)
		if open && len(service.Backends) == 0 { // that has a condition of its own, but the next replica may fail too
			m.watches[id] = new(watch)
			continue
		}
		if !open || !w.update(summaries[id], now) {
			delete(m.watches, id)
			continue
		}
		active = true
		if m.observing[id.service] == 0 && w.wantsRoot(m.countFrom[id.service.Stack()], now) {
			w.requesting = true
			timeout := rootTimeout
			if observation.TimedOut(w.root) {
				timeout = slowRootTimeout
			}
			requests.Go(func() { m.recheckRoot(ctx, w, service, route, timeout) })
		}
		if w.reported {
			failing = append(failing, swarm.FailingRoute{Service: id.service, Route: id.name, Since: w.since, Percent: w.percent, Root: w.root})
		}
	}
	slices.SortFunc(failing, func(a, b swarm.FailingRoute) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Route, b.Route))
	})
	if failing = failing[:min(len(failing), maxReported)]; !slices.Equal(failing, m.failing) {
		m.failing = failing
		_ = atomicfile.WriteJSON(m.file, failing, atomicfile.Options{NoSync: true}) // see New
		m.changed()
	}
	return active
}

// summarize asks the proxy about the watched routes.
func (m *Monitor) summarize() map[routeID]outcomes.Summary {
	windows := map[swarm.ServiceID]time.Duration{}
	m.mu.Lock()
	for id := range m.watches {
		windows[id.service] = min(observation.MaxWindow, time.Since(m.countFrom[id.service.Stack()]))
	}
	m.mu.Unlock()
	all := map[routeID]outcomes.Summary{}
	for service, window := range windows {
		summaries, _ := m.proxy.Outcomes(service, window) // a proxy that restarts has lost its samples
		for _, summary := range summaries {
			all[routeID{service, summary.Route}] = summary
		}
	}
	return all
}

// openRoute returns a route if it forwards requests to replicas.
func (m *Monitor) openRoute(id routeID) (*swarm.AssignedService, swarm.Route, bool) {
	if s := m.service(id.service); s != nil {
		for _, route := range m.observedRoutes(s) {
			if route.Name == id.name {
				return s, route, true
			}
		}
	}
	return nil, swarm.Route{}, false
}

// recheckRoot lets a condition last and end without visitors.
func (m *Monitor) recheckRoot(ctx context.Context, w *watch, service *swarm.AssignedService, route swarm.Route, timeout time.Duration) {
	roots := m.requestRoots(ctx, service, []swarm.Route{route}, service.Backends[0].Task, timeout)
	m.noteRoots(service.ID, roots)
	m.mu.Lock()
	defer m.mu.Unlock()
	if w.requesting, w.requested = false, time.Now(); len(roots) == 0 {
		w.root = swarm.RootResponse{}
	}
}

// noteRoots records the responses of a replica that serves visitors.
func (m *Monitor) noteRoots(service swarm.ServiceID, roots []swarm.RootResponse) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, root := range roots {
		id := routeID{service, root.Route}
		switch w := m.watches[id]; {
		case root.Failed() && !root.Atypical:
			w = m.watch(id)
			w.root, w.requested = root, time.Now()
			m.wakeUp()
		case w != nil && w.root.Failed():
			w.root = swarm.RootResponse{}
			m.countFrom[service.Stack()] = time.Now() // the visitors' failures had the same cause
		}
	}
}
