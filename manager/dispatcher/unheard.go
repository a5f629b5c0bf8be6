package dispatcher

import (
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Unheard returns the nodes that this leader has not heard from since its election. A new leader
// gives them up to returnTime before it marks them down, so that their tasks are not replaced for
// nothing. Meanwhile what the log says about them may date from before a reboot.
func (d *Dispatcher) Unheard() map[swarm.NodeID]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.term == nil {
		return nil
	}
	return d.term.presence.unheardNodes(time.Now())
}

// unheardNodes is empty for the first two heartbeats of a term, in which working nodes report.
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
