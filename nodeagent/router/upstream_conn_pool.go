package router

import (
	"slices"
	"sync"
	"time"
)

// connPool is a LIFO pool of idle keep-alive connections to one replica.
type connPool struct {
	mu     sync.Mutex
	idle   []*upstreamConn
	closed bool
}

const (
	maxIdleConns    = 512 // per replica
	idleConnTimeout = 30 * time.Second
)

// get returns the most recently used connection. It returns nil if the pool is empty or that
// connection was last used before the given time.
func (p *connPool) get(since int64) *upstreamConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	if last < 0 || p.idle[last].lastUsed < since {
		return nil
	}
	uc := p.idle[last]
	p.idle[last] = nil
	p.idle = p.idle[:last]
	return uc
}

func (p *connPool) put(uc *upstreamConn) {
	p.mu.Lock()
	keep := !p.closed && len(p.idle) < maxIdleConns
	if keep {
		p.idle = append(p.idle, uc)
	}
	p.mu.Unlock()
	if !keep {
		_ = uc.Close()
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
