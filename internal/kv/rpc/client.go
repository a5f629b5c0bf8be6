package rpc

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	// holdTimeout is how long a request waits for a leader. It outlasts an election, yet a lock's
	// holder still learns of an outage before even the shortest session can have expired.
	holdTimeout = 8 * time.Second

	// requestTimeout bounds a request, beyond the time for which it asks to block.
	requestTimeout = 20 * time.Second

	probeInterval = 50 * time.Millisecond
	probeTimeout  = 2 * time.Second
)

var errNoLeader = &kv.Error{Code: kv.Unavailable, Message: "No cluster leader: this node cannot reach a quorum of the managers; see `gitswarm status`"}

// Config configures how a Client reaches the managers.
type Config struct {
	Managers func() []string // returns the addresses of the other known managers
	Dial     func(ctx context.Context, address string) (net.Conn, error)
	Local    func() kv.Backend // optional: returns this node's own manager, or nil if it has none
}

// Client sends requests to the leader. It hides elections from the caller by retrying whatever is
// safe to retry.
type Client struct {
	config Config
	ctx    context.Context // canceled by Close
	stop   context.CancelFunc
	wg     sync.WaitGroup

	mu       sync.Mutex
	leader   kv.Backend        // nil if unknown
	follower kv.Backend        // any manager that responded, for stale reads; nil if unknown
	found    chan struct{}     // closed and replaced when leader or follower is set
	conns    map[string]*conn  // by address
	probed   map[string]bool   // the addresses that are being probed; "" is the local manager
	hints    map[string]string // whom each manager named as the leader
}

// NewClient returns a Client, which connects on first use.
func NewClient(config Config) *Client {
	c := &Client{config: config, found: make(chan struct{}), conns: map[string]*conn{}, probed: map[string]bool{}, hints: map[string]string{}}
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c
}

// Close closes all connections.
func (c *Client) Close() {
	c.mu.Lock()
	c.stop()
	c.mu.Unlock()
	c.wg.Wait()
}

// Do implements kv.Backend. A write whose outcome is unknown fails with kv.Uncertain.
func (c *Client) Do(ctx context.Context, r kv.Request) (kv.Response, error) {
	if err := r.Validate(); err != nil {
		return kv.Response{}, err
	}
	waitUntil := time.Now().Add(r.Wait)
	ctx, cancel := context.WithTimeout(ctx, r.Wait+requestTimeout)
	defer cancel()
	for anyManager := r.AnyManager(); ; {
		manager, err := c.find(ctx, anyManager)
		if err != nil {
			return kv.Response{}, err
		}
		r.Wait = time.Until(waitUntil)
		response, err := manager.Do(ctx, r)
		switch code := kv.CodeOf(err); {
		case err == nil:
			if response.NoLeader { // another manager may be more current
				c.forget(manager)
			}
			return response, nil
		case ctx.Err() != nil && r.Writes():
			return response, kv.Errorf(kv.Uncertain, "timed out while committing: the write may or may not have been applied")
		case ctx.Err() != nil:
			return response, errNoLeader
		case code == kv.NotLeader:
			anyManager = anyManager && errors.Is(err, errNotSent) // a follower that declines is behind
		case code != kv.Uncertain:
			return response, err
		case r.Writes():
			c.forget(manager)
			return response, err
		}
		c.forget(manager)
		_ = sleep.For(ctx, rand.N(probeInterval)) // find checks ctx
	}
}

// forget stops using a manager until it is found again.
func (c *Client) forget(manager kv.Backend) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader == manager {
		c.leader = nil
	}
	if c.follower == manager {
		c.follower = nil
	}
}

// find returns the leader, or with anyManager whichever manager is available.
func (c *Client) find(ctx context.Context, anyManager bool) (kv.Backend, error) {
	for start := time.Now(); time.Since(start) < holdTimeout && ctx.Err() == nil && c.ctx.Err() == nil; {
		c.mu.Lock()
		manager, found := c.leader, c.found
		if manager == nil && anyManager {
			manager = c.follower
		}
		c.mu.Unlock()
		if manager != nil {
			return manager, nil
		}
		c.probeAll()
		select {
		case <-found:
		case <-time.After(probeInterval):
		case <-ctx.Done():
		}
	}
	return nil, errNoLeader
}

// probeAll asks all managers concurrently whether they lead, because one that is down may take
// seconds to fail.
func (c *Client) probeAll() {
	addresses := append(c.config.Managers(), "")
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, hint := range c.hints {
		addresses = append(addresses, hint)
	}
	for _, address := range addresses {
		if c.probed[address] || c.ctx.Err() != nil {
			continue
		}
		c.probed[address] = true
		c.wg.Go(func() {
			c.probe(address)
			_ = sleep.For(c.ctx, probeInterval) // however many requests wait, they share one probe per interval
			c.mu.Lock()
			defer c.mu.Unlock()
			delete(c.probed, address)
		})
	}
}

func (c *Client) probe(address string) {
	ctx, cancel := context.WithTimeout(c.ctx, probeTimeout)
	defer cancel()
	manager := c.connect(ctx, address)
	if manager == nil {
		return
	}
	status, err := manager.Do(ctx, kv.Request{Method: kv.Status})
	if err != nil || status.Cluster == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.hints, address)
	switch {
	case status.Cluster.Leads:
		c.leader = manager
	case status.Cluster.Leader != "":
		c.hints[address] = status.Cluster.Leader
		c.follower = manager
	case c.follower == nil:
		c.follower = manager
	default:
		return
	}
	close(c.found)
	c.found = make(chan struct{})
}

// connect returns the manager at an address, or nil if it is unreachable.
func (c *Client) connect(ctx context.Context, address string) kv.Backend {
	if address == "" {
		if c.config.Local == nil {
			return nil
		}
		return c.config.Local()
	}
	c.mu.Lock()
	existing := c.conns[address]
	c.mu.Unlock()
	if existing != nil && !existing.isClosed() {
		return existing
	}
	raw, err := c.config.Dial(ctx, address)
	if err != nil {
		return nil
	}
	fresh := newConn(raw)
	c.wg.Go(func() {
		fresh.run(c.ctx)
		c.forget(fresh)
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns[address] = fresh
	return fresh
}
