package rpc

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
)

// A manager that loses power closes no connections, so a node pings it. The limits count pings
// instead of time, so that a pause of the node itself does not close the connection.
const (
	pingInterval   = 500 * time.Millisecond
	maxMissedPings = 4
	maxIdlePings   = 120
)

var (
	errNotSent = &kv.Error{Code: kv.NotLeader, Message: "the connection to the manager is closed"}
	errLost    = &kv.Error{Code: kv.Uncertain, Message: "lost the connection to the leader: the write may or may not have been applied"}
)

// conn is a node's connection to one manager.
type conn struct {
	*stream
	missedPings atomic.Int32
	idlePings   atomic.Int32

	mu       sync.Mutex
	lastID   uint64
	pending  map[uint64]chan message
	writes   int // in progress
	draining bool
}

func newConn(raw net.Conn) *conn {
	return &conn{stream: newStream(raw), pending: map[uint64]chan message{}}
}

// run serves the connection until it fails, has been idle for long, or ctx is done.
func (c *conn) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.close()
	wg.Go(func() {
		c.stream.run(observedReader{c.conn, func() { c.missedPings.Store(0) }}, maxResponseSize, c.deliver)
	})
	tick := time.NewTicker(pingInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-c.closed:
			return
		case <-ctx.Done():
			return
		}
		if c.missedPings.Add(1) > maxMissedPings || c.closeIfIdle() {
			return
		}
		c.trySend(message{})
	}
}

func (c *conn) closeIfIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.pending) > 0 || c.idlePings.Add(1) <= maxIdlePings {
		return false
	}
	c.close() // under the lock, so that no request can be sent and then lost
	return true
}

func (c *conn) deliver(m message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.Draining {
		c.draining = true
		c.closeIfDrained()
	}
	if waiting, ok := c.pending[m.ID]; ok {
		delete(c.pending, m.ID)
		waiting <- m
	}
}

// closeIfDrained must be called with mu held. The reads that it interrupts are retried.
func (c *conn) closeIfDrained() {
	if c.draining && c.writes == 0 {
		c.close()
	}
}

func (c *conn) finishWrite() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writes--
	c.closeIfDrained()
}

// Do implements kv.Backend.
func (c *conn) Do(ctx context.Context, r kv.Request) (kv.Response, error) {
	replied := make(chan message, 1)
	c.mu.Lock()
	if c.draining {
		c.mu.Unlock()
		return kv.Response{}, errNotSent
	}
	if r.Writes() {
		c.writes++
		defer c.finishWrite()
	}
	c.lastID++
	id := c.lastID
	c.pending[id] = replied
	c.idlePings.Store(0)
	c.mu.Unlock()
	defer c.deliver(message{ID: id}) // forgets a request that got no reply

	if !c.send(message{ID: id, Request: &r}, ctx.Done()) {
		return kv.Response{}, errNotSent
	}
	select {
	case m := <-replied:
		switch {
		case m.Error != nil:
			return kv.Response{}, m.Error
		case m.Response == nil:
			return kv.Response{}, errLost
		}
		return *m.Response, nil
	case <-c.closed:
		return kv.Response{}, errLost
	case <-ctx.Done():
		c.send(message{ID: id}, nil)
		return kv.Response{}, ctx.Err()
	}
}

func (c *conn) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}
