// Package router is the HTTP and HTTPS reverse proxy that runs on a node. It terminates TLS,
// matches requests against the routes of all stacks, applies middleware and load balances across
// replicas on any node. It runs as a separate unprivileged process and keeps serving its last
// routing table while the daemon is down.
//
// The router process does not open listening sockets, order certificates or read Compose files; the
// daemon passes it sockets and a table. See DESIGN.md for the rationale.
package router

import (
	"crypto/x509"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Server proxies requests according to a Table.
type Server struct {
	current   atomic.Pointer[snapshot]
	metrics   metricsRegistry
	accessLog accessLog
	failed    serviceSet     // with failed requests since the daemon last asked
	roots     *x509.CertPool // root CAs for forward auth
	frontend

	allowLocalAuth bool // lets forward auth dial the node itself; for tests

	mu      sync.Mutex // serializes table updates and guards the fields below
	table   *Table
	pools   map[targetKey]*pool
	traffic map[swarm.ServiceID]*trafficCounter
}

// snapshot is the immutable, compiled form of a table that request handlers read.
type snapshot struct {
	*Settings
	index          *routeIndex
	routes         []*route
	trustedProxies prefixes
	certs          *certStore
	pages          []Page // sorted by digest
	previews       map[swarm.StackName]*swarm.AssignedPreview
}

// NewServer returns a Server with no routes.
func NewServer() *Server {
	s := &Server{table: new(Table).sorted(), pools: map[targetKey]*pool{}}
	s.frontend.init(s)
	s.applyTable(s.table)
	return s
}

// loadTable decodes and applies a table sent by Client. Unchanged routes and replicas keep their
// state and connections. On error, the previous table stays in effect.
func (s *Server) loadTable(data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	t, err := decodeTable(data, s.table)
	if err != nil {
		return err
	}
	s.applyTable(t)
	return nil
}

func (s *Server) applyTable(t *Table) {
	next := &snapshot{Settings: t.Settings, trustedProxies: t.Settings.Trusted, pages: t.Pages}
	next.previews = make(map[swarm.StackName]*swarm.AssignedPreview, len(t.Previews))
	for i := range t.Previews {
		next.previews[t.Previews[i].Stack] = &t.Previews[i]
	}
	prev := s.current.Load()
	if prev == nil {
		prev = new(snapshot)
	}
	next.certs = newCertStore(t.Certificates, prev.certs)
	next.routes, next.index = prev.routes, prev.index
	s.moveRenamedPools(t, prev.routes)
	var removed []*route
	if next.index == nil || !sameSlice(t.Routes, s.table.Routes) {
		next.routes, removed = s.newRoutes(t, prev.routes)
		next.index = newRouteIndex(next.routes)
		s.metrics.retain(next.routes)
	}
	s.table = t
	s.updatePools(t, next.routes)
	s.updateSplits(t)
	s.current.Store(next)
	for _, r := range removed {
		r.health.stop()
	}
}

// problems describes the certificates and routes that cannot be used. The rest of the table is
// still served.
func (s *snapshot) problems() []string {
	problems := slices.Clone(s.certs.problems)
	for _, r := range s.routes {
		if r.closedReason != "" {
			problems = append(problems, fmt.Sprintf("route %s/%s is closed: %s", r.Stack, r.Name, r.closedReason))
		}
	}
	return problems
}

func sameSlice[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// poolFor returns the pool for key, creating it if needed.
func (s *Server) poolFor(key targetKey) *pool {
	p := s.pools[key]
	if p == nil {
		p = new(pool)
		p.setTasks(nil, time.Now())
		s.pools[key] = p
	}
	return p
}

// moveRenamedPools gives a new target the pool of a removed one that had one of its tasks, as
// happens when a stack is renamed. A request keeps the route that it matched, so it would otherwise
// wait for a pool that stays empty. It must run before the routes of t are compiled.
func (s *Server) moveRenamedPools(t *Table, routes []*route) {
	for _, target := range t.Targets {
		if s.pools[target.key()] != nil {
			continue
		}
		inTarget := func(r *replica) bool { return target.Replicas[r.task] != "" }
		for key, p := range s.pools {
			samePort := key.Port == target.Port && key.Route == target.Route
			renamed := samePort && slices.ContainsFunc(p.current.Load().all, inTarget) && !t.hasTarget(key)
			if renamed && !authorizes(p, routes) {
				p.setTasks(nil, time.Now()) // drops idle connections, because a rename recreates the network
				delete(s.pools, key)
				s.pools[target.key()] = p
				break
			}
		}
	}
}

// authorizes reports whether a route sends forward auth requests to a pool. That route may outlast a rename
// unchanged, and must keep asking the service that it names.
func authorizes(p *pool, routes []*route) bool {
	for _, r := range routes {
		for _, authPool := range r.authPools {
			if authPool == p {
				return true
			}
		}
	}
	return false
}

// updatePools sets the replicas of each pool from t and deletes the pools that no target or route
// refers to.
func (s *Server) updatePools(t *Table, routes []*route) {
	inTable := map[targetKey]bool{}
	for _, target := range t.Targets {
		inTable[target.key()] = true
		s.poolFor(target.key()).setTasks(target.Replicas, time.Now())
		s.poolFor(target.key()).setIdling(target.Idling, time.Now())
	}
	used := map[*pool]bool{}
	for _, r := range routes {
		used[r.pool] = true
		for _, authPool := range r.authPools {
			used[authPool] = true
		}
	}
	for key, p := range s.pools {
		if !inTable[key] {
			p.split.Store(nil)
			p.setTasks(nil, time.Now())
			if !used[p] {
				delete(s.pools, key)
			}
		}
	}
}

// pruneInterval is how often expired idle connections are closed.
const pruneInterval = 10 * time.Second

// pruneIdleConns closes upstream connections that have been idle for longer than idleConnTimeout.
func (s *Server) pruneIdleConns(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.pools {
		for _, r := range p.current.Load().all {
			r.conns.prune(now.Add(-idleConnTimeout).UnixNano())
		}
	}
}
