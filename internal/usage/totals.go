package usage

import (
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Bounds are the upper bounds of the buckets of request durations. They are part of the archive's format.
var Bounds = [...]time.Duration{
	time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second,
}

// The fields of Totals. Files and other nodes know them by position, so a new one goes at the end.
// Sizes are in KiB, and times in Unix seconds.
const (
	// The earliest of these times remains.
	First     = iota // when the first container ran
	RestartAt        // the first restart
	OOMAt            // the first OOM kill

	// The largest of these remains, except that PeakAt follows ReplicaPeak.
	Last        // when the last container ran
	PeakAt      // when ReplicaPeak was reached
	ReplicaPeak // the memory of one container, or of a host
	MemoryPeak  // the memory of all containers at once
	MemoryLimit // of one container, or the memory that a host has
	CPUPeak     // millicores during one sample, or a host's busy share in thousandths
	Disk        // a service's volumes, or what is used of a host's disk
	DiskTotal   // of a host

	// These add up.
	Observed  // milliseconds in which a service had a container, or a host took samples
	CPU       // microseconds
	Idle      // microseconds, of a host
	Memory    // KiB times seconds
	Periods   // periods of the CPU quota in which a container ran
	Throttled // those in which it used up its quota
	Received  // bytes
	Sent      // bytes
	Restarts
	OOMKills
	Requests
	Errors    // responses with a 5xx status
	Duration  // microseconds, of the requests in Durations
	Durations // requests in the first bucket; the other buckets of Bounds and the overflow follow

	fields = Durations + len(Bounds) + 1
)

// Totals is the usage of a service or a host on one node during some time. Zero means that nothing was observed.
type Totals [fields]int64

// IsTime reports whether a field of Totals holds a time.
func IsTime(field int) bool { return field <= PeakAt }

// Add extends t by the usage of another time.
func (t *Totals) Add(other *Totals) {
	for field := First; field < Last; field++ {
		if t[field] == 0 || other[field] != 0 && other[field] < t[field] {
			t[field] = other[field]
		}
	}
	t[Last] = max(t[Last], other[Last])
	if other[ReplicaPeak] > t[ReplicaPeak] {
		t[PeakAt] = other[PeakAt]
	}
	for field := ReplicaPeak; field < Observed; field++ {
		t[field] = max(t[field], other[field])
	}
	for field := Observed; field < fields; field++ {
		t[field] += other[field]
	}
}

// Key identifies a service under the name that it had at the time.
type Key struct {
	Service swarm.ServiceID `cbor:"1,keyasint,omitempty"`
	Owner   swarm.LogOwner  `cbor:"2,keyasint,omitzero"` // zero if the node only proxied its requests
}

// Frame is the usage of a node during one step of an archive.
type Frame struct {
	Start    time.Time // a multiple of the step
	Host     Totals
	Services map[Key]*Totals
}

// Of returns the totals of a service, which it adds if necessary.
func (f *Frame) Of(key Key) *Totals {
	if f.Services == nil {
		f.Services = map[Key]*Totals{}
	}
	if f.Services[key] == nil {
		f.Services[key] = new(Totals)
	}
	return f.Services[key]
}
