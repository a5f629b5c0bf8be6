package network

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Thresholds for VXLAN paths, counted in consecutive rounds of probes. If a probe is lost, the
// round takes one second and the next round starts immediately. The thresholds count rounds instead
// of seconds so that a paused node does not raise a false alert.
const (
	unknownAfter = 2
	relayAfter   = 4
	blockedAfter = 16 // by then WireGuard has retried its handshake and a failed node is marked down

	directAfter       = 2  // successful rounds before traffic returns to the direct path
	closeStandbyAfter = 12 // successful rounds before the relay is closed; the peer has stopped using it by then
)

// Thresholds for WireGuard paths. A peer that receives data responds within 10 seconds
// (KEEPALIVE_TIMEOUT in the WireGuard paper), even if its daemon is stopped.
const (
	handshakeTimeout = 2 * time.Second
	silenceUnknown   = 16 * time.Second
	silenceBlocked   = 30 * time.Second
)

// probeRing limits which nodes probe each other. The nodes form a ring sorted by ID, and each node
// probes this many neighbors on either side. Probing is therefore always mutual, so both ends of a
// path detect a failure and open the relay without coordination.
const probeRing = 16

// probePeers returns the nodes that the node own exchanges probes with.
func probePeers(own swarm.NodeID, nodes []swarm.AssignedNode) map[swarm.NodeID]bool {
	ring := slices.DeleteFunc(slices.Clone(nodes), func(n swarm.AssignedNode) bool { return n.Probe == 0 || n.Down && n.ID != own })
	slices.SortFunc(ring, func(a, b swarm.AssignedNode) int { return cmp.Compare(a.ID, b.ID) })
	at := slices.IndexFunc(ring, func(n swarm.AssignedNode) bool { return n.ID == own })
	probed := map[swarm.NodeID]bool{}
	for i := 0; at >= 0 && i < len(ring); i++ {
		distance := max(i-at, at-i)
		near := min(distance, len(ring)-distance) <= probeRing
		if i != at && (near || ring[i].Probe == swarm.ProbeAll || ring[at].Probe == swarm.ProbeAll) {
			probed[ring[i].ID] = true
		}
	}
	return probed
}

// vxlanPath tracks recent probe results for the VXLAN path to one node.
type vxlanPath struct {
	misses, hits int // consecutive rounds without and with a direct reply
	relayMisses  int // consecutive rounds without a reply through the relay
	relay        relayMode
	mtu          mtuSearch
}

// observe records the result of a round and advances the relay state.
func (p *vxlanPath) observe(direct, relayed bool) {
	if p.relayMisses++; relayed {
		p.relayMisses = 0
	}
	if direct {
		p.misses, p.hits = 0, p.hits+1
	} else {
		p.misses, p.hits = p.misses+1, 0
	}
	switch {
	case p.relay == 0 && p.misses >= relayAfter:
		p.relay = relayStandby
	case p.relay == relayStandby && p.misses >= unknownAfter && relayed:
		p.relay = relayActive
	case p.relay == relayActive && direct && (p.hits >= directAfter || !relayed):
		p.relay = relayStandby
	case p.relay == relayStandby && p.hits >= closeStandbyAfter:
		p.relay = 0
	}
}

// lost returns the number of consecutive rounds in which the active path failed.
func (p *vxlanPath) lost() int {
	if p.relay == relayActive {
		return min(p.misses, p.relayMisses)
	}
	return p.misses
}

// state returns the state to report, or "" if the direct path works.
func (p *vxlanPath) state() swarm.PathState {
	switch {
	case p.lost() >= blockedAfter:
		return swarm.PathBlocked
	case p.lost() >= unknownAfter:
		return swarm.PathUnknown
	case p.relay == relayActive:
		return swarm.PathRelayed
	}
	return ""
}

// wireGuardPath tracks the number of bytes received from a WireGuard peer.
type wireGuardPath struct {
	received int64
	since    time.Time // when received last changed or was first observed
}

// observe records the peer's byte counter and returns the state to report, or "" if the path works.
func (p *wireGuardPath) observe(received int64, now time.Time) swarm.PathState {
	if received != p.received || p.since.IsZero() {
		p.received, p.since = received, now
	}
	switch silent := now.Sub(p.since); {
	case silent >= silenceBlocked:
		return swarm.PathBlocked
	case silent >= silenceUnknown, received == 0 && silent >= handshakeTimeout:
		return swarm.PathUnknown
	}
	return ""
}
