// Package usage turns a node's counters into a history of resource usage and HTTP requests. Each node
// records its own history, and a manager merges them on request, so nothing is sent while nobody is
// looking. The package measures nothing itself, and leaves the files to package archive.
package usage

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/pathstats"
)

// A node keeps MaxSamples samples in memory, taken Interval apart, of at most maxServices services each.
const (
	Interval    = 15 * time.Second
	MaxSamples  = 120
	maxServices = 500
)

// Query selects a part of a node's history.
type Query struct {
	Stack   string `cbor:"1,keyasint,omitempty"` // whose services to include; empty selects the host instead
	Samples int    `cbor:"2,keyasint,omitempty"`

	Range *Range `cbor:"3,keyasint,omitempty"` // reads the archive instead; an older build ignores it

	Paths *pathstats.Query `cbor:"4,keyasint,omitempty"` // reads the access log instead; likewise
}

// History is a node's response to a Query. Samples carry no timestamps and are matched by position,
// so clock skew between nodes does not matter.
type History struct {
	Samples []Sample        `cbor:"1,keyasint,omitempty"` // newest first
	Bounds  []time.Duration `cbor:"2,keyasint,omitempty"` // upper bounds of the buckets in Service.Durations

	Report *Report `cbor:"3,keyasint,omitempty"` // the response to Query.Range

	Paths *pathstats.Report `cbor:"4,keyasint,omitempty"` // the response to Query.Paths
}

// Sample is the usage of one node during one interval.
type Sample struct {
	Elapsed  time.Duration `cbor:"1,keyasint,omitempty"`
	Host     Host          `cbor:"2,keyasint,omitzero"`
	Services []Service     `cbor:"3,keyasint,omitempty"`
}

// Host is the usage of a whole machine. Sizes are in bytes.
type Host struct {
	Busy        int64  `cbor:"1,keyasint,omitempty"` // CPU time in milliseconds; a time.Duration would overflow on large hosts
	Idle        int64  `cbor:"2,keyasint,omitempty"`
	Memory      uint64 `cbor:"3,keyasint,omitempty"`
	MemoryTotal uint64 `cbor:"4,keyasint,omitempty"`
	Disk        uint64 `cbor:"5,keyasint,omitempty"` // on the file system of the data directory
	DiskTotal   uint64 `cbor:"6,keyasint,omitempty"`
}

// Service is the usage of a service. Memory is a gauge, and the other numbers are counters.
type Service struct {
	ID        string        `cbor:"1,keyasint,omitempty"` // STACK/SERVICE
	CPU       time.Duration `cbor:"2,keyasint,omitempty"`
	Memory    int64         `cbor:"3,keyasint,omitempty"`
	Received  int64         `cbor:"4,keyasint,omitempty"`
	Sent      int64         `cbor:"5,keyasint,omitempty"`
	Requests  uint64        `cbor:"6,keyasint,omitempty"`
	Errors    uint64        `cbor:"7,keyasint,omitempty"` // responses with a 5xx status
	Durations []uint64      `cbor:"8,keyasint,omitempty"` // requests per bucket, then the overflow
}
