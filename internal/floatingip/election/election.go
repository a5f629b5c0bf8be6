// Package election decides which node holds the floating IP, and which nodes vote on that. It is
// pure: it sends nothing, reads no clock and does not touch the address. See ../DESIGN.md.
package election

import (
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Time is a reading of one node's monotonic clock. The clock starts at a large random value, so zero
// is long ago and the readings of different boots do not meet.
type Time = time.Duration

// These durations are part of the protocol between builds. Safety requires
// LeaseDuration < voteDuration, by more than clock drift and the time to program the kernel.
const (
	HeartbeatInterval = 200 * time.Millisecond
	LeaseDuration     = 2 * time.Second         // from the sending of a request
	voteDuration      = 2250 * time.Millisecond // from its receipt
	peerTimeout       = 1500 * time.Millisecond
	campaignTimeout   = time.Second
	epochGrace        = 2 * time.Second // for a new configuration to reach all members
)

const (
	minDrain         = 3 * time.Second // for neighbors to learn the new holder's hardware address
	maxDrain         = 5 * time.Minute
	unreachableAfter = 4 * time.Second
	vacantAfter      = 10 * time.Second // a shorter time without a holder is a failover, and is not reported
)

// Message is a heartbeat from one member to another. From a candidate or holder, it requests a vote.
type Message struct {
	Sent Time `cbor:"1,keyasint"`
	Echo Time `cbor:"2,keyasint"` // Sent of the recipient's last message; proves that this is no replay
	Body Body `cbor:"3,keyasint"`
}

// Body is the part of a message whose changes are sent without delay.
type Body struct {
	Version  uint64               `cbor:"1,keyasint"`
	Epoch    uint64               `cbor:"2,keyasint"`
	Role     swarm.FloatingIPRole `cbor:"3,keyasint"`
	Able     bool                 `cbor:"4,keyasint"` // the sender could take the address
	Granted  Time                 `cbor:"5,keyasint"` // Sent of the recipient's last request that got the sender's vote
	Eligible bool                 `cbor:"6,keyasint"` // of the recipient, whose daemon may be down
	Routed   bool                 `cbor:"7,keyasint"` // see Local
	NextHop  string               `cbor:"8,keyasint"` // see Local

	Uplink Uplink `cbor:"9,keyasint,omitzero"`
}

// Local is what a node observes of itself.
type Local struct {
	LinkUp  bool   // it can configure the address
	Healthy bool   // it can serve requests
	Routed  bool   // as the holder, it has directed the traffic to itself
	Idle    bool   // no connection to the address is open
	NextHop string // its own address on the link of the floating IP
	Uplink  Uplink
}

// Peer is what a node remembers of another member.
type Peer struct {
	Last    Message
	Heard   Time // when Last arrived
	Echo    Time
	Granted Time
	Told    Message // the last message to it
	Added   Time
}

// Node is one member's state. Its fields are exported so that a successor process can resume it.
type Node struct {
	ID     swarm.NodeID
	Config swarm.FloatingIP
	Peers  map[swarm.NodeID]*Peer
	Promise

	Since      Time // when Role began
	EpochSince Time // when Config.Epoch arrived
	Unhealthy  Time // the last time that it could not have served
	Outranked  Time // since when an eligible node has had a better Uplink; zero if none has
	Unrouted   Time // the last time that no other node received the traffic
	Backoff    Time // no campaign begins before it
	Reclaim    Time // until then, it takes the address back if its successor turns out to be unfit too
	Holder     swarm.NodeID
	HolderSeen Time
}

// Promise is the state that other nodes rely on. A change must be saved before messages are sent.
type Promise struct {
	Role      swarm.FloatingIPRole
	Lease     Time // a holder may answer for the address until then
	Vote      swarm.NodeID
	VoteUntil Time
	MinEpoch  uint64 // requests of earlier epochs get no vote
}

// New returns a node without memory. It abstains until any vote that it has forgotten has expired.
func New(id swarm.NodeID, config swarm.FloatingIP, now Time) *Node {
	n := &Node{ID: id, Peers: map[swarm.NodeID]*Peer{}, Unhealthy: now}
	n.Promise = Promise{Role: swarm.FloatingIPStandby, VoteUntil: now + voteDuration, MinEpoch: config.Epoch}
	n.Configure(config, now)
	return n
}

// Configure applies a configuration from the managers.
func (n *Node) Configure(config swarm.FloatingIP, now Time) {
	if config.Epoch != n.Config.Epoch {
		n.EpochSince = now
	}
	n.Config = config
	maps.DeleteFunc(n.Peers, func(id swarm.NodeID, _ *Peer) bool {
		_, member := config.Member(id)
		return !member
	})
	for _, m := range config.Members {
		if m.Node != n.ID && n.Peers[m.Node] == nil {
			n.Peers[m.Node] = &Peer{Added: now}
		}
	}
}

// Receive records an authenticated message, unless it is reordered, delayed or replayed.
func (n *Node) Receive(from swarm.NodeID, m Message, now Time) {
	p := n.Peers[from]
	if p == nil {
		return
	}
	switch fresh := m.Echo <= now && m.Echo > now-peerTimeout; {
	case fresh && (!p.live(now) || m.Sent > p.Last.Sent):
		p.Last, p.Heard, p.Echo = m, now, m.Sent
	case !p.live(now):
		p.Echo = m.Sent
	}
}

func (p *Peer) live(now Time) bool { return now-p.Heard < peerTimeout }

// Step advances the node and returns the messages that are due. The caller must make the kernel
// follow Role and Lease before it sends them.
func (n *Node) Step(local Local, now Time) map[swarm.NodeID]Message {
	if now-n.EpochSince >= epochGrace {
		n.MinEpoch = n.Config.Epoch
	}
	n.compareUplinks(local, now)
	local.Healthy = local.Healthy && !n.CutOff(now)
	if !local.LinkUp || !local.Healthy {
		n.Unhealthy = now
	}
	if !local.LinkUp {
		n.Reclaim = 0
	}
	n.observeHolder(now)
	n.vote(now)
	switch n.Role {
	case swarm.FloatingIPHolder:
		n.hold(local, now)
	case swarm.FloatingIPCandidate:
		n.campaign(now)
	default:
		n.standBy(local, now)
	}
	n.vote(now)
	return n.messages(local, now)
}

func (n *Node) become(role swarm.FloatingIPRole, now Time) { n.Role, n.Since, n.Lease = role, now, 0 }

func (n *Node) observeHolder(now Time) {
	other := n.firstPeer(now, holds)
	if other == "" || !n.Peers[other].Last.Body.Routed {
		n.Unrouted = now
	}
	if n.Role == swarm.FloatingIPHolder {
		n.Holder, n.HolderSeen = n.ID, now
	} else if other != "" {
		n.Holder, n.HolderSeen = other, n.Peers[other].Heard
	}
}

// hold renews the lease. An unfit holder keeps the address until another node can take it.
func (n *Node) hold(local Local, now Time) {
	rival := n.firstPeer(now, holds)
	switch {
	case now >= n.Lease, !local.LinkUp, n.Config.NoQuorum && rival != "" && rival < n.ID:
		n.become(swarm.FloatingIPStandby, now)
	case (!local.Healthy || !n.eligible(now)) && n.firstPeer(now, n.canSucceed) != "":
		n.become(swarm.FloatingIPDraining, now)
		n.Reclaim = now + LeaseDuration
	case n.Config.NoQuorum:
		n.Lease = now.Truncate(HeartbeatInterval) + LeaseDuration
	default:
		n.Lease = max(n.Lease, n.grantedBy(half, now)+LeaseDuration)
	}
}

func (n *Node) campaign(now Time) {
	switch granted := n.grantedBy(majority, now); {
	case !n.isNext(now):
		n.become(swarm.FloatingIPStandby, now)
	case now-n.Since > campaignTimeout: // candidates that cannot hear each other may have split the votes
		n.become(swarm.FloatingIPStandby, now)
		n.Backoff = now + time.Duration(2+slices.Index(n.Config.Voters, n.ID))*HeartbeatInterval
	case granted > 0:
		n.Role, n.Lease = swarm.FloatingIPHolder, granted+LeaseDuration // Since stays, so its votes still count
	}
}

func (n *Node) standBy(local Local, now Time) {
	drained := local.Idle && now-n.Unrouted >= minDrain || now-n.Since >= maxDrain
	switch {
	case now >= n.VoteUntil && now >= n.Backoff && n.isNext(now):
		n.become(swarm.FloatingIPCandidate, now)
	case n.Role == swarm.FloatingIPDraining && (drained || !local.LinkUp || now-n.HolderSeen >= LeaseDuration):
		n.become(swarm.FloatingIPStandby, now)
	}
}

// isNext reports whether the address is vacant and this is the first node that could take it.
func (n *Node) isNext(now Time) bool {
	other := n.firstPeer(now, n.canSucceed)
	first := n.able(now) && (other == "" || n.ID < other) || now < n.Reclaim && other == ""
	return first && n.firstPeer(now, holds) == ""
}

func (n *Node) able(now Time) bool {
	heard := n.quorumTime(majority, now, func(p *Peer) Time { return p.Heard })
	return n.eligible(now) && now-n.Unhealthy >= voteDuration && now-heard < peerTimeout
}

// eligible follows the newest configuration that the node or one of its peers has.
func (n *Node) eligible(now Time) bool {
	self, _ := n.Config.Member(n.ID)
	return self.Eligible && n.firstPeer(now, func(b Body) bool { return b.Version > n.Config.Version && !b.Eligible }) == ""
}

func holds(b Body) bool { return b.Role == swarm.FloatingIPHolder }

func (n *Node) canSucceed(b Body) bool { return b.Able && b.Epoch >= n.MinEpoch }

// firstPeer returns the live peer with the lowest ID whose last message matches, or "".
func (n *Node) firstPeer(now Time, match func(Body) bool) swarm.NodeID {
	for _, m := range n.Config.Members {
		if p := n.Peers[m.Node]; p != nil && p.live(now) && match(p.Last.Body) {
			return m.Node
		}
	}
	return ""
}

func (n *Node) messages(local Local, now Time) map[swarm.NodeID]Message {
	due := map[swarm.NodeID]Message{}
	body := Body{
		Version: n.Config.Version, Epoch: n.Config.Epoch, Role: n.Role, Able: n.able(now),
		Routed: local.Routed, NextHop: local.NextHop, Uplink: local.Uplink,
	}
	for id, p := range n.Peers {
		member, _ := n.Config.Member(id)
		body.Granted, body.Eligible = p.Granted, member.Eligible
		if body != p.Told.Body || now-p.Told.Sent >= HeartbeatInterval {
			p.Told = Message{Sent: now, Echo: p.Echo, Body: body}
			due[id] = p.Told
		}
	}
	return due
}

// DrainingHops returns the addresses of the former holders that still serve open connections.
func (n *Node) DrainingHops(now Time) (hops []string) {
	for _, p := range n.Peers {
		if p.live(now) && p.Last.Body.Role == swarm.FloatingIPDraining {
			hops = append(hops, p.Last.Body.NextHop)
		}
	}
	slices.Sort(hops)
	return hops
}

// Report describes the node for the managers. It omits brief states, since each change is a Raft write.
func (n *Node) Report(now Time) swarm.FloatingIPReport {
	r := swarm.FloatingIPReport{Address: n.Config.Address, Role: n.Role}
	if r.Role == swarm.FloatingIPCandidate {
		r.Role = swarm.FloatingIPStandby
	}
	if now-n.EpochSince >= epochGrace+voteDuration {
		r.Epoch = n.Config.Epoch
	}
	if now-n.HolderSeen < vacantAfter {
		r.Holder = n.Holder
	}
	for id, p := range n.Peers {
		if now-max(p.Heard, p.Added) >= unreachableAfter {
			r.Unreachable = append(r.Unreachable, id)
		}
	}
	slices.Sort(r.Unreachable)
	return r
}
