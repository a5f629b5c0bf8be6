package usage

import (
	"iter"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Reading holds a node's cumulative counters at one moment.
type Reading struct {
	At      time.Time     // by the node's clock, before the counters were read
	Ahead   time.Duration // how far that clock is ahead of the leader's
	Host    Host
	Tasks   map[string]Task  // the running ones, by task ID
	Routes  map[string]Route // by stack and route; nil if the reverse proxy did not respond
	Volumes map[Key]int64    // bytes, where they are known
}

// Task holds the counters of a container. Sizes are in bytes.
type Task struct {
	Service
	Owner   swarm.LogOwner
	Run     bool // it is no replica
	Started time.Time

	Cache     int64 // the page cache and other reclaimable memory that Memory leaves out
	HighWater int64 // the most memory that it has ever had, including that cache; 0 if the kernel does not say
	Faulted   int64 // at least what its page faults have allocated so far; 0 if the kernel does not say
	Limit     int64
	OOMKills  int64

	Periods, Throttled int64

	Ended   time.Time // zero while it runs
	OOM     bool      // it ended after an OOM kill
	Crashed bool      // it is a replica that ended without being asked to
}

// Route holds the counters of a route.
type Route struct {
	Service
	Duration time.Duration // of the requests in Durations
}

// activeRoutes yields the earlier and the current counters of each route that had requests.
func activeRoutes(last, now Reading) iter.Seq2[Route, Route] {
	return func(yield func(Route, Route) bool) {
		for name, route := range now.Routes {
			before := last.Routes[name]
			if route.Requests < before.Requests { // the proxy has restarted
				before = Route{}
			}
			if last.Routes != nil && route.Requests > before.Requests && !yield(before, route) {
				return
			}
		}
	}
}

// interval is the time between two readings.
type interval struct {
	from, to time.Time // by the node's clock
	elapsed  time.Duration
	ahead    time.Duration
}

// unix returns a time within the interval, by the leader's clock. It counts back from the end, because the
// node's clock may have been set in between.
func (i interval) unix(t time.Time) int64 {
	return i.to.Add(-i.ahead - min(max(i.to.Sub(t), 0), i.elapsed)).Unix()
}

// frameBetween returns the usage between two readings, including that of the tasks that ended.
func frameBetween(last, now Reading, ended map[string]Task) Frame {
	during := interval{last.At, now.At, max(now.At.Sub(last.At), time.Millisecond), now.Ahead}
	frame := Frame{Start: now.At.Add(-now.Ahead - min(during.elapsed, Interval)/2).Truncate(Interval)}
	frame.Host = during.host(last.Host, now.Host)

	keys, lives := map[string]Key{}, map[Key][]life{}
	add := func(id string, task Task) {
		before, known := last.Tasks[id]
		key, totals := Key{swarm.ServiceID(task.ID), task.Owner}, during.task(before, known, task)
		frame.Of(key).Add(&totals)
		keys[task.ID], lives[key] = key, append(lives[key], life{task.Started, task.Ended, totals[MemoryPeak], totals[ReplicaPeak]})
	}
	for id, task := range now.Tasks {
		if _, over := ended[id]; !over {
			add(id, task)
		}
	}
	for id, task := range ended {
		add(id, task)
	}
	for key, totals := range frame.Services {
		totals[MemoryPeak] = jointPeak(lives[key])
		totals[Observed] = min(totals[Observed], during.elapsed.Milliseconds())
		totals[CPUPeak] = totals[CPU] / during.elapsed.Milliseconds()
		totals[Disk] = kib(now.Volumes[key])
	}
	for before, route := range activeRoutes(last, now) {
		key, local := keys[route.ID]
		if !local {
			key.Service = swarm.ServiceID(route.ID)
		}
		grown := Service{}.plusIncrease(before.Service, route.Service)
		totals := Totals{
			Requests: int64(grown.Requests), Errors: int64(grown.Errors),
			Duration: increase(before.Duration, route.Duration).Microseconds(),
		}
		for i, count := range grown.Durations {
			totals[Durations+min(i, len(Bounds))] += int64(count)
		}
		frame.Of(key).Add(&totals)
	}
	return frame
}

// life is the memory of a container during an interval, in KiB.
type life struct {
	started, ended time.Time
	final, peak    int64 // final is 0 if it has ended
}

// jointPeak returns the most memory that containers used together. Their spikes between samples need not have
// coincided, and a container never ran together with one that started after its end, such as its replacement.
func jointPeak(lives []life) (peak int64) {
	var running int64
	for _, l := range lives {
		running += l.final
	}
	for _, l := range lives {
		others := running - l.final
		if !l.ended.IsZero() {
			for _, other := range lives {
				if !other.started.Before(l.ended) {
					others -= other.final
				}
			}
		}
		peak = max(peak, others+l.peak)
	}
	return peak
}

func (i interval) host(before, now Host) Totals {
	t := Totals{Observed: i.elapsed.Milliseconds()}
	if before.MemoryTotal == 0 || now.MemoryTotal == 0 { // it could not be read
		return t
	}
	t[CPU], t[Idle] = increase(before.Busy, now.Busy)*1000, increase(before.Idle, now.Idle)*1000
	t[CPUPeak] = 1000 * t[CPU] / max(1, t[CPU]+t[Idle])
	t[ReplicaPeak], t[PeakAt], t[MemoryLimit] = kib(now.Memory), i.unix(i.to), kib(now.MemoryTotal)
	t[Memory], t[Disk], t[DiskTotal] = kib(now.Memory)*t[Observed]/1000, kib(now.Disk), kib(now.DiskTotal)
	return t
}

// task returns the usage of one container. MemoryPeak is its memory at the end, or 0 if it has ended.
func (i interval) task(before Task, known bool, now Task) Totals {
	from, to := i.from, i.to
	known = known && before.Started.Equal(now.Started)
	switch {
	case known:
	case now.Started.After(i.from):
		before, from = Task{}, now.Started
	default:
		before = now // its counters cover much more than this interval
	}
	peak, memory := peakBetween(before, now), now.Memory
	t := Totals{
		ReplicaPeak: kib(peak), MemoryPeak: kib(memory), MemoryLimit: kib(now.Limit),
		CPU:     increase(before.CPU, now.CPU).Microseconds(),
		Periods: increase(before.Periods, now.Periods), Throttled: increase(before.Throttled, now.Throttled),
		Received: increase(before.Received, now.Received), Sent: increase(before.Sent, now.Sent),
		OOMKills: increase(before.OOMKills, now.OOMKills),
	}
	if !now.Ended.IsZero() {
		if to, memory, t[MemoryPeak] = now.Ended, peak, 0; known {
			memory = before.Memory
		}
		if now.OOM && (!known || now.OOMKills == 0) { // the counter was not read in time
			t[OOMKills] = max(t[OOMKills], 1)
		}
	}
	t[First], t[Last], t[PeakAt] = i.unix(from), i.unix(to), i.unix(to)
	t[Observed] = max(min(to.Sub(from), i.elapsed).Milliseconds(), 1)
	t[Memory] = kib(memory) * t[Observed] / 1000
	if t[OOMKills] > 0 {
		t[OOMAt] = t[Last]
	}
	if now.Crashed {
		t[Restarts], t[RestartAt] = 1, t[Last]
	}
	return t
}

// peakBetween returns the most memory that a container is known to have used between two readings. The
// kernel's high-water mark reveals a spike that no reading saw, but it also counts the page cache. That
// may have gone again, as with a temporary file, so a spike is believed only as far as page faults explain it.
func peakBetween(before, now Task) int64 {
	switch {
	case now.OOMKills > before.OOMKills && now.Limit > 0 && now.HighWater >= now.Limit-now.Limit/20:
		return now.Limit // the kernel drops the cache before it kills
	case now.HighWater > before.HighWater:
		spike := now.HighWater - max(before.Cache, now.Cache)
		if now.Faulted > 0 {
			spike = min(spike, before.Memory+increase(before.Faulted, now.Faulted))
		}
		return max(now.Memory, spike)
	}
	return now.Memory
}

func kib[T int64 | uint64](bytes T) int64 { return int64((bytes + 1023) >> 10) }
