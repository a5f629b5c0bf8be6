package usage

import (
	"maps"
	"slices"
	"time"
)

// ServicePoint is the usage of a service on all nodes during one interval.
type ServicePoint struct {
	At       time.Time `json:"at"`
	CPU      float64   `json:"cpu" doc:"cores"`
	Memory   int64     `json:"memory" doc:"bytes"`
	Received float64   `json:"received" doc:"bytes per second"`
	Sent     float64   `json:"sent" doc:"bytes per second"`
	Requests float64   `json:"requests" doc:"HTTP requests per second"`
	Errors   float64   `json:"errors" doc:"5xx responses per second"`
	Latency  float64   `json:"latency,omitempty" doc:"estimated 95th percentile in seconds; absent without requests"`

	buckets map[time.Duration]uint64 // by upper bound
}

// NodePoint is the usage of a node during one interval.
type NodePoint struct {
	At          time.Time `json:"at"`
	CPU         float64   `json:"cpu" doc:"busy share of all CPUs, from 0 to 1"`
	Memory      uint64    `json:"memory" doc:"bytes, excluding reclaimable caches"`
	MemoryTotal uint64    `json:"memoryTotal" doc:"bytes"`
	Disk        uint64    `json:"disk" doc:"bytes used on the file system of the data directory"`
	DiskTotal   uint64    `json:"diskTotal" doc:"bytes used or available"`
}

func timeOf(age int, now time.Time) time.Time {
	return now.Truncate(Interval).Add(-time.Duration(age) * Interval)
}

// NodeSeries returns the usage of a node, oldest first.
func NodeSeries(history History, now time.Time) []NodePoint {
	points := []NodePoint{}
	for age, sample := range slices.Backward(history.Samples[:min(len(history.Samples), MaxSamples)]) {
		host := sample.Host
		points = append(points, NodePoint{
			At: timeOf(age, now), CPU: float64(host.Busy) / float64(max(1, host.Busy+host.Idle)),
			Memory: host.Memory, MemoryTotal: host.MemoryTotal, Disk: host.Disk, DiskTotal: host.DiskTotal,
		})
	}
	return points
}

// ServiceSeries sums the usage of a service over the histories of all nodes, oldest first.
func ServiceSeries(id string, histories []History, now time.Time) []ServicePoint {
	points := []ServicePoint{}
	for _, history := range histories {
		for age, sample := range history.Samples[:min(len(history.Samples), MaxSamples)] {
			if age == len(points) {
				points = append(points, ServicePoint{At: timeOf(age, now), buckets: map[time.Duration]uint64{}})
			}
			i := slices.IndexFunc(sample.Services, func(s Service) bool { return s.ID == id })
			if i >= 0 && sample.Elapsed > 0 {
				points[age].add(sample.Services[i], sample.Elapsed.Seconds(), history.Bounds)
			}
		}
	}
	for i := range points {
		points[i].Latency = quantile(0.95, points[i].buckets)
	}
	slices.Reverse(points)
	return points
}

func (p *ServicePoint) add(s Service, seconds float64, bounds []time.Duration) {
	p.Memory += s.Memory
	p.CPU += s.CPU.Seconds() / seconds
	p.Received += float64(s.Received) / seconds
	p.Sent += float64(s.Sent) / seconds
	p.Requests += float64(s.Requests) / seconds
	p.Errors += float64(s.Errors) / seconds
	if len(bounds) == 0 {
		return
	}
	for i, count := range s.Durations {
		p.buckets[bounds[min(i, len(bounds)-1)]] += count // the overflow counts towards the last bucket
	}
}

// quantile estimates a quantile in seconds by linear interpolation within its bucket.
func quantile(q float64, buckets map[time.Duration]uint64) float64 {
	var total uint64
	for _, count := range buckets {
		total += count
	}
	rank, lower := q*float64(total), 0.0
	for _, bound := range slices.Sorted(maps.Keys(buckets)) {
		count := float64(buckets[bound])
		if count > 0 && rank <= count {
			return lower + (bound.Seconds()-lower)*rank/count
		}
		rank, lower = rank-count, bound.Seconds()
	}
	return 0
}
