package swarm

// ProbeLevel is that of the first build whose nodes probe the paths between them.
const ProbeLevel = 15

// MaxPathReports bounds NodeDescription.Paths, and MaxHostRoutes its HostRoutes.
const (
	MaxPathReports = 32
	MaxHostRoutes  = 64
)

// PathState is what probes found out about the path from one node to another.
type PathState string

// The states of a path. One that works as configured has none and is not reported.
const (
	PathUnknown PathState = "unknown" // the last probes were lost; it is too early to tell why
	PathBlocked PathState = "blocked" // no traffic passes
	PathRelayed PathState = "relayed" // VXLAN is blocked, and passes inside WireGuard instead
)

// PathReport is a path to another node that does not work as configured.
type PathReport struct {
	Node      NodeID    `cbor:"1,keyasint,omitempty"`
	State     PathState `cbor:"2,keyasint,omitempty"`
	Port      uint16    `cbor:"3,keyasint,omitempty"` // the UDP port that probes do not reach
	Encrypted bool      `cbor:"4,keyasint,omitempty"` // the path of encrypted networks, not that of the others
}

// ProbeScope says with which nodes a node exchanges probes. Zero means none: its build does not answer them.
type ProbeScope uint8

// The scopes of probes.
const (
	ProbeSome ProbeScope = 1 + iota // a bounded number of peers
	ProbeAll                        // every node, because many of the sampled paths are broken
)

// ProbeScope derives the scope from what the node reports.
func (d NodeDescription) ProbeScope() ProbeScope {
	broken := 0
	for _, path := range d.Paths {
		if path.State != PathUnknown && !path.Encrypted {
			broken++
		}
	}
	switch {
	case d.Level < ProbeLevel:
		return 0
	case broken >= MaxPathReports/4:
		return ProbeAll
	}
	return ProbeSome
}
