package usage

import (
	"maps"
	"slices"
	"time"
)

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
	points, buckets := []ServicePoint{}, []map[time.Duration]uint64{}
	for _, history := range histories {
		for age, sample := range history.Samples[:min(len(history.Samples), MaxSamples)] {
			if age == len(points) {
				points = append(points, ServicePoint{
					At: timeOf(age, now), CPU: new(0.0), Memory: new(int64(0)), Received: new(0.0), Sent: new(0.0),
				})
				buckets = append(buckets, map[time.Duration]uint64{})
			}
			i := slices.IndexFunc(sample.Services, func(s Service) bool { return s.ID == id })
			if i >= 0 && sample.Elapsed > 0 {
				points[age].add(sample.Services[i], sample.Elapsed.Seconds())
				addDurations(buckets[age], sample.Services[i].Durations, history.Bounds)
			}
		}
	}
	for i := range points {
		points[i].Latency = quantile(0.95, buckets[i])
	}
	slices.Reverse(points)
	return points
}

func (p *ServicePoint) add(s Service, seconds float64) {
	*p.Memory += s.Memory
	*p.CPU += s.CPU.Seconds() / seconds
	*p.Received += float64(s.Received) / seconds
	*p.Sent += float64(s.Sent) / seconds
	p.Requests += float64(s.Requests) / seconds
	p.Errors += float64(s.Errors) / seconds
}

func addDurations[T int64 | uint64](buckets map[time.Duration]uint64, counts []T, bounds []time.Duration) {
	if len(bounds) == 0 {
		return
	}
	for i, count := range counts {
		buckets[bounds[min(i, len(bounds)-1)]] += uint64(count) // the overflow counts towards the last bucket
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
