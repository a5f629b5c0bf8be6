package news

import (
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// observeFloatingIP observes whether the floating IP is served and can move. A failover that works raises
// no alert of its own, because the failed node has one.
func observeFloatingIP(cluster Situation) []observation {
	f := status.Snapshot{Nodes: cluster.Nodes, FloatingIP: cluster.FloatingIP}.FloatingIPStatus()
	if f == nil {
		return nil
	}
	s := observation{subject: "floating IP " + f.Address, inFlux: f.State == status.RuntimeUnknown}
	s.notification = swarm.Notification{Event: swarm.NewsHealthy, FloatingIP: f.Address}
	switch f.State {
	case status.RuntimeDown:
		s.set(swarm.NewsDown, f.Address, f.Problems[0].Text)
	case status.RuntimeDegraded:
		s.set(swarm.NewsDegraded, f.Address, f.Problems[0].Text)
	}
	return []observation{s}
}
