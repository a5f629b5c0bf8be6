package router

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// connPool is a LIFO pool of idle keep-alive connections to one replica.
type connPool struct {
	noHTTP2 atomic.Bool // the replica selected HTTP/1.1 in a TLS handshake

	mu     sync.Mutex
	idle   []*upstreamConn
	closed bool
}

const (
	maxIdleConns    = 512 // per replica
	idleConnTimeout = 30 * time.Second

	// maxIdleNonReplayable is the maximum idle time of a connection that is reused for a request
	// that is unsafe to resend, such as a POST. Some servers close idle connections after one
	// second, and a request sent at that moment is lost.
	maxIdleNonReplayable = 800 * time.Millisecond

	// maxIdleStreaming is the maximum idle time of a connection that is reused for a request with a
	// streamed body. Such a request can never be retried. An idle connection may be dead without
	// any sign, because a node that loses power does not close its connections.
	maxIdleStreaming = 50 * time.Millisecond

	// livenessCheckAfter is the idle time after which a connection is checked before reuse.
	livenessCheckAfter = 10 * time.Millisecond
)

// connKey identifies the requests that can share a connection to a replica.
type connKey struct {
	tls        bool
	serverName string
	owner      connOwner
}

func (x *exchange) connKey(r *replica) (key connKey) {
	key.owner = x.owner
	if key.tls = r.protocol(x.route) == swarm.SchemeHTTPS; key.tls {
		key.serverName = x.upstreamServerName()
	}
	return key
}

// getConn returns a pooled idle connection to r, or opens a new one.
func (r *replica) getConn(x *exchange) (*upstreamConn, error) {
	key, maxIdle := x.connKey(r), idleConnTimeout
	switch {
	case x.needNewConn:
		return r.newConn(x.route, key)
	case key.owner.conn != nil: // a new connection would not be authenticated
	case x.streaming:
		maxIdle = maxIdleStreaming
	case !x.isReplayable():
		maxIdle = maxIdleNonReplayable
	}
	for now := time.Now().UnixNano(); ; {
		uc := r.conns.get(key, now-int64(maxIdle))
		if uc == nil {
			return r.newConn(x.route, key)
		}
		if now-uc.lastUsed < int64(livenessCheckAfter) && x.isReplayable() || uc.alive() {
			return uc, nil
		}
		_ = uc.Close()
	}
}

// get returns the most recently used connection with the given key. It returns nil if there is none
// or that connection was last used before since.
func (p *connPool) get(key connKey, since int64) *upstreamConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := len(p.idle) - 1; i >= 0 && p.idle[i].lastUsed >= since; i-- {
		if uc := p.idle[i]; uc.key == key {
			p.idle = slices.Delete(p.idle, i, i+1)
			return uc
		}
	}
	return nil
}

// put adds an idle connection. If the pool is full, it closes the oldest one.
func (p *connPool) put(uc *upstreamConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle = append(p.idle, uc); p.closed || len(p.idle) > maxIdleConns {
		p.closeOldest(1)
	}
}

// close closes all idle connections. Connections put back later are closed too.
func (p *connPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.closeOldest(len(p.idle))
}

// prune closes the connections last used before since.
func (p *connPool) prune(since int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	expired := 0
	for expired < len(p.idle) && p.idle[expired].lastUsed < since {
		expired++
	}
	p.closeOldest(expired)
}

func (p *connPool) closeOldest(n int) {
	for _, uc := range p.idle[:n] {
		_ = uc.Close()
	}
	p.idle = slices.Delete(p.idle, 0, n)
}
