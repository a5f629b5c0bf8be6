package dispatcher

import (
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// restartGracePeriod is how long a node may miss heartbeats while its daemon restarts. Its tasks
// keep running and must not be replaced.
const restartGracePeriod = 30 * time.Second

// locate returns the address of the next manager on the way to a node. On the leader, that is the
// manager that the node is connected to. On a follower, it is the leader. See the agents interface.
func (d *Dispatcher) locate(node swarm.NodeID) (manager string, changed <-chan struct{}) {
	leader, hasLeader := d.config.Store.Leader()
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.sessions[node] != nil:
		return "", nil
	case d.term == nil && hasLeader && leader.Node != d.config.Local && d.config.Peers != nil:
		return leader.Address, nil
	case d.view == nil:
		return "", d.ready
	case d.term != nil:
		if p := d.term.presence.nodes[node]; p != nil && p.manager != "" && p.manager != d.config.Local {
			if address := addressOf(d.config.Store.Members(), p.manager); address != "" { // otherwise it was just removed
				return address, nil
			}
		}
	}
	if _, known := d.view.Node(node); !known || d.down[node] {
		return "", nil
	}
	return "", d.changed
}

func addressOf(members []store.Member, node swarm.NodeID) string {
	for _, member := range members {
		if member.Node == node {
			return member.Address
		}
	}
	return ""
}

// request asks a node that is connected to this manager to open a stream. The request is queued and
// sent asynchronously.
func (d *Dispatcher) request(node swarm.NodeID, request wire.Open) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.sessions[node]
	if s == nil {
		return fmt.Errorf("node %q is not connected", node)
	}
	s.requests = append(s.requests, request)
	s.notify()
	return nil
}

// expectRestart prevents a node from being marked down while its daemon restarts.
func (d *Dispatcher) expectRestart(node swarm.NodeID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.term != nil {
		d.term.presence.allowSilence(node, time.Now().Add(restartGracePeriod))
	}
}
