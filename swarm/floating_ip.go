package swarm

import "slices"

// FloatingIPPort is the UDP port on which nodes elect the holder of the floating IP.
const FloatingIPPort = 23773

// MaxFloatingIPVoters is the number of nodes that take part in that election, at most.
const MaxFloatingIPVoters = 7

// FloatingIPSettings configure an address that one healthy ingress node holds at a time.
type FloatingIPSettings struct {
	Address  string `cbor:"1,keyasint,omitempty"` // IPv4 or IPv6; empty means that there is none
	Nodes    string `cbor:"2,keyasint,omitempty"` // label of the ingress nodes that may hold it; empty means all
	NoQuorum bool   `cbor:"3,keyasint,omitempty"` // no majority is needed, so each side of a partition has a holder
}

// FloatingIP is the configuration of the election. The leader derives it from the settings and the
// nodes. It does not name the holder, because the election works without the managers.
type FloatingIP struct {
	Address  string             `cbor:"1,keyasint,omitempty"`
	NoQuorum bool               `cbor:"2,keyasint,omitempty"`
	Version  uint64             `cbor:"3,keyasint,omitempty"` // grows with every change
	Epoch    uint64             `cbor:"4,keyasint,omitempty"` // Version at the last change of Voters or Outgoing
	Voters   []NodeID           `cbor:"5,keyasint,omitempty"` // sorted
	Outgoing []NodeID           `cbor:"6,keyasint,omitempty"` // the previous Voters during a change; both sets need a quorum
	Members  []FloatingIPMember `cbor:"7,keyasint,omitempty"` // the nodes of both sets that still exist, by ID
}

// FloatingIPMember is a node that takes part in the election.
type FloatingIPMember struct {
	Node     NodeID `cbor:"1,keyasint,omitempty"`
	Address  string `cbor:"2,keyasint,omitempty"` // IP address for election messages
	Key      string `cbor:"3,keyasint,omitempty"` // see FloatingIPReport.Key
	Eligible bool   `cbor:"4,keyasint,omitempty"` // it may hold the address; otherwise it only votes
}

// Member looks up a member by its node.
func (f FloatingIP) Member(node NodeID) (FloatingIPMember, bool) {
	if i := slices.IndexFunc(f.Members, func(m FloatingIPMember) bool { return m.Node == node }); i >= 0 {
		return f.Members[i], true
	}
	return FloatingIPMember{}, false
}

// FloatingIPRole is a node's part in the election.
type FloatingIPRole string

// The roles of a member.
const (
	FloatingIPStandby   FloatingIPRole = "standby"
	FloatingIPCandidate FloatingIPRole = "candidate" // requests votes
	FloatingIPHolder    FloatingIPRole = "holder"
	FloatingIPDraining  FloatingIPRole = "draining" // handed the address over, and still serves its open connections
)

// FloatingIPReport is what a node observes of the floating IP.
type FloatingIPReport struct {
	Address     string         `cbor:"1,keyasint,omitempty"` // the floating IP that the report is about
	Key         string         `cbor:"2,keyasint,omitempty"` // X25519 public key in base64; authenticates the node's messages
	Epoch       uint64         `cbor:"3,keyasint,omitempty"` // all votes that the node cast in earlier epochs have expired
	Role        FloatingIPRole `cbor:"4,keyasint,omitempty"` // empty if the node is not a member
	Holder      NodeID         `cbor:"5,keyasint,omitempty"` // empty if the node knows of none
	Problem     string         `cbor:"6,keyasint,omitempty"` // why the node cannot serve the address
	Unreachable []NodeID       `cbor:"7,keyasint,omitempty"` // members that it gets no messages from; sorted
}
