package swarm

import (
	"cmp"
	"strings"
	"time"
)

// BuildSettings limit what builds may use. A node runs one build at a time, so the limits also hold
// per node. Zero selects the default.
type BuildSettings struct {
	NanoCPUs int64         `cbor:"1,keyasint,omitempty"` // default: whatever nothing else uses
	Memory   int64         `cbor:"2,keyasint,omitempty"` // bytes; default: half of the node's
	Pids     int64         `cbor:"3,keyasint,omitempty"` // processes and threads
	Disk     int64         `cbor:"4,keyasint,omitempty"` // bytes that one build may add to its cache
	Timeout  time.Duration `cbor:"5,keyasint,omitempty"`
	Cache    int64         `cbor:"6,keyasint,omitempty"` // bytes that a node keeps between builds
	Nodes    string        `cbor:"7,keyasint,omitempty"` // label of the nodes that build, "ci" or "ci=yes"; empty means all
	Allow    []string      `cbor:"8,keyasint,omitempty"` // private CIDRs that builds may connect to

	WriteRate int64 `cbor:"9,keyasint,omitempty"` // bytes per second while other programs commit to the node's disks
}

// Defaulted fills in the defaults that do not depend on the node.
func (s BuildSettings) Defaulted() BuildSettings {
	s.Pids = cmp.Or(s.Pids, 4096)
	s.Disk = cmp.Or(s.Disk, 20<<30)
	s.Timeout = cmp.Or(s.Timeout, 30*time.Minute)
	s.Cache = cmp.Or(s.Cache, 10<<30)
	s.WriteRate = cmp.Or(s.WriteRate, 8<<20)
	return s
}

// Selects reports whether a node has the label in Nodes.
func (s BuildSettings) Selects(node Node) bool {
	label, want, exact := strings.Cut(s.Nodes, "=")
	value, labelled := node.Labels[label]
	return label == "" || labelled && (!exact || value == want)
}

// BuilderStatus says whether a node can build images. It is zero for nodes below BuildLevel.
type BuilderStatus struct {
	Ready  bool   `cbor:"1,keyasint,omitempty"`
	Reason string `cbor:"2,keyasint,omitempty"` // why not, with the remedy
}
