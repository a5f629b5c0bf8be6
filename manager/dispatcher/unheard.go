package dispatcher

import (
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Unheard returns the nodes that have not contacted this leader since its election. A new leader
// waits up to returnTime before marking them down, to avoid replacing their tasks needlessly. Until
// then, their recorded state may be out of date, for example if they have rebooted.
func (d *Dispatcher) Unheard() map[swarm.NodeID]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.term == nil {
		return nil
	}
	return d.term.presence.unheardNodes(time.Now())
}

// hasHeard reports whether a node has contacted this leader. Unlike Unheard, it allows no grace period.
func (d *Dispatcher) hasHeard(node swarm.NodeID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.term == nil {
		return false
	}
	p := d.term.presence.nodes[node]
	return p == nil || !p.unheard // without an entry, it has just registered
}

// unheardNodes returns nil during the first two heartbeat intervals of a term, while healthy nodes
// are still reporting in.
func (r *presence) unheardNodes(now time.Time) map[swarm.NodeID]bool {
	if now.Sub(r.began) <= 2*r.heartbeat {
		return nil
	}
	unheard := map[swarm.NodeID]bool{}
	for id, p := range r.nodes {
		if p.unheard && !p.down {
			unheard[id] = true
		}
	}
	return unheard
}
