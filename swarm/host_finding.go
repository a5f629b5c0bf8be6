package swarm

// HostFinding is a check of `gitswarm doctor` that fails on a node and affects its containers. Every change
// costs a Raft entry, so its texts contain no values that fluctuate.
type HostFinding struct {
	Effect HostEffect `cbor:"1,keyasint,omitempty"`
	Check  string     `cbor:"2,keyasint,omitempty"` // as `gitswarm doctor` names it
	Text   string     `cbor:"3,keyasint,omitempty"`
	Remedy string     `cbor:"4,keyasint,omitempty"`

	Port        Port     `cbor:"5,keyasint,omitzero"`  // with HostPortClosed; it has a Target if a service publishes it
	Controllers []string `cbor:"6,keyasint,omitempty"` // with HostLimitsIgnored: the missing ones, as cgroup v2 names them
}

// HostEffect is what a HostFinding means for the node's containers.
type HostEffect string

// The effects of findings.
const (
	HostUnfit             HostEffect = "unfit" // containers fail to start or to work
	HostAtRisk            HostEffect = "at-risk"
	HostLimitsIgnored     HostEffect = "limits-ignored"
	HostUnprivileged      HostEffect = "unprivileged"
	HostPortClosed        HostEffect = "port-closed"
	HostForwardingBlocked HostEffect = "forwarding-blocked"
)
