package dispatcher

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// attachTimeout is how long an agent may take to dial back.
const attachTimeout = 5 * time.Second

// streams reaches the nodes' agents for logs, processes, usage and the like,
// whichever manager has their sessions. An agent is told over its session that a
// stream is wanted, and dials back.
type streams struct {
	store     Store
	raft      raftLog
	peers     Peers
	agents    agents
	authorize func(context.Context, swarm.NodeID) error
	images    imageTransfers

	mu      sync.Mutex
	awaited map[string]*attached // that agents were asked for, by id
}

// agents is what streams need to know of the agents' sessions.
type agents interface {
	// locate returns the address of the manager to ask for a node, or "" for this
	// one. The channel is nil unless no manager has the node's session yet, though
	// the node is not down: it is closed when to ask again.
	locate(swarm.NodeID) (manager string, changed <-chan struct{})
	// request asks a node that is connected here to open a stream.
	request(swarm.NodeID, wire.Open) error
	// expectRestart keeps a node from being called down while it restarts.
	expectRestart(swarm.NodeID)
}

// attached is a stream that an agent was asked for, from this manager's own
// agent or through another manager. Once it came, whoever asked owns it until
// close.
type attached struct {
	node   swarm.NodeID
	stream wire.Stream[wire.DownFrame, wire.UpFrame]
	came   chan struct{}
	over   chan struct{}
	close  func()
}

func newAttached(node swarm.NodeID) *attached {
	over := make(chan struct{})
	return &attached{node: node, came: make(chan struct{}), over: over, close: sync.OnceFunc(func() { close(over) })}
}

// open asks a node for a stream and waits for it, whichever manager has its
// session. passed counts the managers that the request came through.
func (s *streams) open(ctx context.Context, node swarm.NodeID, request wire.Open, passed int) (*attached, error) {
	address, err := s.find(ctx, node, passed)
	if err != nil {
		return nil, err
	}
	if address != "" {
		return s.relayed(ctx, address, node, request, passed)
	}

	request.Stream = rand.Text()
	a := newAttached(node)
	s.await(request.Stream, a)
	if err := s.agents.request(node, request); err != nil {
		s.claim(request.Stream)
		return nil, err
	}

	late := time.NewTimer(attachTimeout)
	defer late.Stop()
	select {
	case <-a.came:
		return a, nil
	case <-ctx.Done():
		err = ctx.Err()
	case <-late.C:
		err = fmt.Errorf("node %q did not respond within %s", node, attachTimeout)
	}
	a.close()
	s.claim(request.Stream)
	return nil, err
}

func (s *streams) await(id string, a *attached) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaited[id] = a
}

// claim returns the stream that an agent was asked for, once; nil if nobody waits
// for it.
func (s *streams) claim(id string) *attached {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.awaited[id]
	delete(s.awaited, id)
	return a
}

// Attach takes a stream that an agent was asked for, and holds it while its
// owner does.
func (s *streams) Attach(stream wire.Stream[wire.DownFrame, wire.UpFrame]) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	a := s.claim(first.Stream)
	if a == nil {
		return errors.New("no request is waiting for this stream")
	}
	if err := s.authorize(stream.Context(), a.node); err != nil {
		return err
	}

	a.stream = stream
	close(a.came)
	select {
	case <-a.over:
	case <-stream.Context().Done():
	}
	return nil
}

// recv returns the agent's next frame; io.EOF after the last.
func (a *attached) recv() (*wire.UpFrame, error) {
	m, err := a.stream.Recv()
	switch {
	case errors.Is(err, io.EOF):
		return nil, io.EOF
	case wire.Lost(err):
		return nil, fmt.Errorf("node %q: %w", a.node, connectionLost{err})
	case err != nil:
		return nil, fmt.Errorf("node %q: %w", a.node, err)
	case m.Error != "":
		return nil, fmt.Errorf("node %q: %s", a.node, m.Error)
	}
	return m, nil
}

// connectionLost replaces gRPC's text for a broken stream.
type connectionLost struct{ cause error }

func (e connectionLost) Error() string { return "the connection was lost" }
func (e connectionLost) Unwrap() error { return e.cause }
