package usage

import (
	"time"
)

// ServicePoint is the usage of a service on all nodes during one interval. What only containers have is
// absent if none was observed, and the fields after Latency are absent without a time range.
type ServicePoint struct {
	At       time.Time `json:"at" doc:"with a time range, the start of the interval"`
	CPU      *float64  `json:"cpu,omitempty" doc:"cores; absent if no container was observed"`
	Memory   *int64    `json:"memory,omitempty" doc:"bytes, on average while it ran; absent likewise"`
	Received *float64  `json:"received,omitempty" doc:"bytes per second; absent likewise"`
	Sent     *float64  `json:"sent,omitempty" doc:"bytes per second; absent likewise"`
	Requests float64   `json:"requests" doc:"HTTP requests per second"`
	Errors   float64   `json:"errors" doc:"5xx responses per second"`
	Latency  float64   `json:"latency,omitempty" doc:"estimated 95th percentile in seconds; absent without requests"`

	LatencyMean float64   `json:"latencyMean,omitempty" doc:"seconds; absent without requests"`
	CPUPeak     float64   `json:"cpuPeak,omitempty" doc:"cores during the busiest 15 seconds"`
	Throttled   float64   `json:"throttled,omitempty" doc:"share of the scheduling periods in which a CPU limit was reached, from 0 to 1"`
	MemoryPeak  int64     `json:"memoryPeak,omitempty" doc:"bytes of all containers together"`
	ReplicaPeak int64     `json:"replicaPeak,omitempty" doc:"bytes of one container, which is what a limit applies to"`
	PeakAt      time.Time `json:"peakAt,omitzero" doc:"when replicaPeak was reached"`
	MemoryLimit int64     `json:"memoryLimit,omitempty" doc:"bytes per container; absent without a limit"`
	Volumes     int64     `json:"volumes,omitempty" doc:"bytes in the volumes that it mounts; absent if unknown"`
	Restarts    int64     `json:"restarts,omitempty" doc:"replicas that ended without being asked to"`
	OOMKills    int64     `json:"oomKills,omitempty"`
}

// NodePoint is the usage of a node during one interval.
type NodePoint struct {
	At          time.Time `json:"at" doc:"with a time range, the start of the interval"`
	CPU         float64   `json:"cpu" doc:"busy share of all CPUs, from 0 to 1"`
	Memory      uint64    `json:"memory" doc:"bytes, excluding reclaimable caches"`
	MemoryTotal uint64    `json:"memoryTotal" doc:"bytes"`
	Disk        uint64    `json:"disk" doc:"bytes used on the file system of the data directory"`
	DiskTotal   uint64    `json:"diskTotal" doc:"bytes used or available"`

	CPUPeak    float64   `json:"cpuPeak,omitempty" doc:"with a time range: the busy share of the busiest 15 seconds"`
	MemoryPeak uint64    `json:"memoryPeak,omitempty" doc:"with a time range: bytes"`
	PeakAt     time.Time `json:"peakAt,omitzero" doc:"when memoryPeak was reached"`
}

// NodePoint presents the totals of a host.
func (t *Totals) NodePoint(at time.Time) NodePoint {
	return NodePoint{
		At: at, CPU: ratio(t[CPU], t[CPU]+t[Idle]), CPUPeak: float64(t[CPUPeak]) / 1000,
		Memory: uint64(1000*ratio(t[Memory], t[Observed])) << 10, MemoryTotal: uint64(t[MemoryLimit]) << 10,
		MemoryPeak: uint64(t[ReplicaPeak]) << 10, PeakAt: t.Time(PeakAt),
		Disk: uint64(t[Disk]) << 10, DiskTotal: uint64(t[DiskTotal]) << 10,
	}
}

// ServicePoint presents the totals of a service, of a time in which nodes took samples for covered milliseconds.
func (t *Totals) ServicePoint(at time.Time, covered int64) ServicePoint {
	perSecond := func(field int) float64 { return 1000 * ratio(t[field], covered) }
	var timed int64
	for _, count := range t[Durations:] {
		timed += count
	}
	p := ServicePoint{
		At: at, Requests: perSecond(Requests), Errors: perSecond(Errors),
		Latency: t.percentile95(timed), LatencyMean: ratio(t[Duration], timed) / 1e6,
		CPUPeak: float64(t[CPUPeak]) / 1000, Throttled: ratio(t[Throttled], t[Periods]),
		MemoryPeak: t[MemoryPeak] << 10, ReplicaPeak: t[ReplicaPeak] << 10, PeakAt: t.Time(PeakAt),
		MemoryLimit: t[MemoryLimit] << 10, Volumes: t[Disk] << 10, Restarts: t[Restarts], OOMKills: t[OOMKills],
	}
	if t[Observed] > 0 {
		p.CPU, p.Received, p.Sent = new(perSecond(CPU)/1e6), new(perSecond(Received)), new(perSecond(Sent))
		p.Memory = new(int64(1000*ratio(t[Memory], min(t[Observed], covered))) << 10)
		p.MemoryPeak = max(p.MemoryPeak, *p.Memory)
	}
	return p
}

// percentile95 estimates the duration in seconds that one in 20 of the timed requests reaches. Its place within
// a bucket is a guess, which the sum of all durations limits: one request of 1.3 s does not give 2.4 s.
func (t *Totals) percentile95(timed int64) float64 {
	buckets := map[time.Duration]uint64{}
	addDurations(buckets, t[Durations:], Bounds[:])
	estimate := quantile(0.95, buckets)
	spare := float64(t[Duration]) / 1e6 // the time beyond the lower bounds of the requests' buckets
	for i, bound := range Bounds {
		spare -= float64(t[Durations+i+1]) * bound.Seconds()
	}
	faster, lower := timed*19/20, 0.0
	for i, bound := range Bounds {
		if faster -= t[Durations+i]; faster < 0 && spare >= 0 { // this bucket has -faster of the slowest requests
			return min(estimate, lower+spare/float64(-faster))
		}
		lower = bound.Seconds()
	}
	return estimate
}

// Time returns a field that holds a time, or the zero time if it is not set.
func (t *Totals) Time(field int) time.Time {
	if t[field] == 0 {
		return time.Time{}
	}
	return time.Unix(t[field], 0).UTC()
}

func ratio(a, b int64) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}
