package election

import "time"

// cutOffAfter is how long another node must have had the better uplink. It covers the difference
// between the times at which two nodes notice the same change.
const cutOffAfter = 3 * time.Second

// Probe is the result of sending requests to hosts on the link.
type Probe uint8

// The results. Older builds send NotProbed.
const (
	NotProbed Probe = iota
	Silent
	Responds
)

// Uplink is what a node reaches on the link of the floating IP.
type Uplink struct {
	Gateway Probe  `cbor:"1,keyasint,omitempty"` // by ARP or NDP
	AnyHost Probe  `cbor:"2,keyasint,omitempty"` // likewise: the gateway, a member or a witness
	Ping    Probe  `cbor:"4,keyasint,omitempty"` // a hypervisor may answer ARP for a network that is gone
	Witness string `cbor:"3,keyasint,omitempty"` // a host other than a member that the node has heard from; all members probe it
	Echoed  string `cbor:"5,keyasint,omitempty"` // the last host that replied to a ping
}

// outranks compares two nodes, because silence alone proves nothing: the network may ignore probes, or
// be down for all nodes. A ping that the local node itself replied to does not count, since the other
// node's firewall may just not answer in return.
func (u Uplink) outranks(local Local) bool {
	lacks := func(own, others Probe) bool { return own == Silent && others == Responds }
	own := local.Uplink
	return lacks(own.Gateway, u.Gateway) || lacks(own.AnyHost, u.AnyHost) || lacks(own.Ping, u.Ping) && u.Echoed != local.NextHop
}

func (n *Node) compareUplinks(local Local, now Time) {
	for _, m := range n.Config.Members {
		if p := n.Peers[m.Node]; m.Eligible && p != nil && p.live(now) && p.Last.Body.Uplink.outranks(local) {
			if n.Outranked == 0 {
				n.Outranked = now
			}
			return
		}
	}
	n.Outranked = 0
}

// CutOff reports whether the node has lost a network that another eligible node still reaches.
func (n *Node) CutOff(now Time) bool { return n.Outranked != 0 && now-n.Outranked >= cutOffAfter }

// Neighbors returns the other members' addresses on the link, and their witnesses.
func (n *Node) Neighbors(now Time) (members, witnesses []string) {
	for _, m := range n.Config.Members {
		if p := n.Peers[m.Node]; p != nil && p.live(now) {
			members, witnesses = append(members, p.Last.Body.NextHop), append(witnesses, p.Last.Body.Uplink.Witness)
		}
	}
	return members, witnesses
}
