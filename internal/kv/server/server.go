// Package server serves the key-value store on a manager. It authorizes requests, enforces the
// limits of each stack, batches writes into the Raft log, runs blocking queries and expires sessions.
//
// It knows neither HTTP nor connections: package rpc delivers the requests of other nodes.
package server

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

var errNotLeader = &kv.Error{Code: kv.NotLeader, Message: "this manager is not the leader"}

// Server is the key-value store of one manager. Only the leader serves more than stale reads.
type Server struct {
	store   *store.Store
	log     *slog.Logger
	writes  chan *pendingWrite
	stopped chan struct{} // closed when Run's context ends
	quotas  quotas
	catalog *catalog

	term   atomic.Pointer[term] // the last one that this manager led; may have ended
	termMu sync.Mutex           // serializes changes of term
}

// New returns a Server, which accepts writes once Run is called.
func New(st *store.Store, log *slog.Logger) *Server {
	return &Server{store: st, log: log, writes: make(chan *pendingWrite), stopped: make(chan struct{}), catalog: newCatalog()}
}

// Run commits writes and expires sessions until ctx is done.
func (s *Server) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() { s.commitWrites(ctx) })
	wg.Go(func() { s.expireSessions(ctx) })
	<-ctx.Done()
	close(s.stopped)
	wg.Wait()
	return nil
}

// ForNode returns the store as the containers of a node see it. A node can speak only for the tasks
// that are assigned to it.
func (s *Server) ForNode(node swarm.NodeID) kv.Backend { return caller{server: s, node: node} }

// ForOperator returns the store with access to every keyspace and without a rate limit. Each request
// must name its keyspace. It fails with kv.NotLeader on a follower, except for stale reads.
func (s *Server) ForOperator() kv.Backend { return caller{server: s, operator: true} }

// caller is the authenticated origin of requests.
type caller struct {
	server   *Server
	node     swarm.NodeID
	operator bool
}

// call is a request in progress.
type call struct {
	caller
	kv.Request
	term *term // nil for a stale read

	// Set by authorize.
	view  *store.View
	task  swarm.Task      // zero for an operator
	stack swarm.StackName // whose keyspace the request uses
}

// Do implements kv.Backend.
func (from caller) Do(ctx context.Context, r kv.Request) (_ kv.Response, err error) {
	s, c := from.server, &call{caller: from, Request: r}
	if err := r.Validate(); err != nil {
		return kv.Response{}, err
	}
	select {
	case <-s.stopped:
		return kv.Response{}, errNotLeader
	default:
	}
	if r.Method == kv.Status {
		return kv.Response{Cluster: s.cluster()}, nil
	}
	if !r.AnyManager() {
		if c.term, err = s.currentTerm(ctx); err != nil {
			return kv.Response{}, err
		}
	}
	if err := c.authorize(s.store.View()); err != nil {
		return kv.Response{}, err
	}
	switch {
	case r.Writes():
		return s.write(ctx, c)
	case r.Method == kv.RenewSession:
		return s.renew(ctx, c)
	}
	return s.read(ctx, c)
}

func (s *Server) cluster() *kv.Cluster {
	leader, _ := s.store.Leader()
	cluster := &kv.Cluster{Leads: s.store.LeaderTerm() != 0, Leader: leader.Address}
	for _, member := range s.store.Members() {
		cluster.Peers = append(cluster.Peers, member.Address)
	}
	return cluster
}

// term is one Raft term in which this manager is the leader.
type term struct {
	number uint64
	ended  chan struct{}

	mu        sync.Mutex
	deadlines map[string]time.Time // by session ID; zero while the session's expiry is being committed
}

// currentTerm returns the term that this manager leads, once its state has every earlier write.
func (s *Server) currentTerm(ctx context.Context) (*term, error) {
	number := s.store.LeaderTerm()
	if t := s.term.Load(); t != nil && t.number == number {
		return t, nil
	}
	s.replaceTerm(number, nil)
	if number == 0 {
		return nil, errNotLeader
	}
	number, err := s.store.ConfirmTerm(ctx)
	if err != nil {
		return nil, errors.Join(ctx.Err(), errNotLeader)
	}
	return s.replaceTerm(number, &term{number: number, ended: make(chan struct{}), deadlines: map[string]time.Time{}}), nil
}

// replaceTerm ends the recorded term unless it has the given number or is still current.
func (s *Server) replaceTerm(number uint64, next *term) *term {
	s.termMu.Lock()
	defer s.termMu.Unlock()
	old := s.term.Load()
	if old != nil && (old.number == number || old.number == s.store.LeaderTerm()) {
		return old
	}
	if old != nil {
		close(old.ended)
	}
	s.term.Store(next)
	return next
}

// confirm checks with a quorum that the term has not ended.
func (s *Server) confirm(ctx context.Context, t *term) error {
	if number, err := s.store.ConfirmTerm(ctx); err != nil || number != t.number {
		return errors.Join(ctx.Err(), errNotLeader)
	}
	return nil
}
