package usage

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Reading holds a node's cumulative counters at one moment.
type Reading struct {
	At     time.Time
	Host   Host
	Tasks  map[string]Service // by task ID
	Routes map[string]Service // by service and route; nil if the reverse proxy did not respond
}

// Recorder turns readings into a bounded history. It is safe for concurrent use.
type Recorder struct {
	Bounds []time.Duration // see History.Bounds

	mu      sync.Mutex
	last    Reading
	samples []Sample // newest first
}

// Add records the usage since the previous reading.
func (r *Recorder) Add(now Reading) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.last
	r.last = now
	if last.At.IsZero() {
		return
	}
	sample := Sample{Elapsed: now.At.Sub(last.At), Host: now.Host, Services: servicesBetween(last, now)}
	sample.Host.Busy, sample.Host.Idle = max(0, now.Host.Busy-last.Host.Busy), max(0, now.Host.Idle-last.Host.Idle)
	r.samples = slices.Insert(r.samples[:min(len(r.samples), MaxSamples-1)], 0, sample)
}

func servicesBetween(last, now Reading) []Service {
	sums := map[string]Service{}
	for id, task := range now.Tasks {
		before, known := last.Tasks[id]
		if !known {
			before = task // its counters may cover much more than this interval
		}
		sums[task.ID] = sums[task.ID].plusIncrease(before, task)
	}
	for name, route := range now.Routes {
		before := last.Routes[name]
		if route.Requests < before.Requests { // the proxy has restarted
			before = Service{}
		}
		if last.Routes != nil && route.Requests > before.Requests {
			sums[route.ID] = sums[route.ID].plusIncrease(before, route)
		}
	}
	services := make([]Service, min(len(sums), maxServices))
	for i, id := range slices.Sorted(maps.Keys(sums))[:len(services)] {
		services[i] = sums[id]
	}
	return services
}

// plusIncrease adds the growth of each counter, and the current memory, to s.
func (s Service) plusIncrease(before, now Service) Service {
	s.ID = now.ID
	s.Memory += now.Memory
	s.CPU += increase(before.CPU, now.CPU)
	s.Received += increase(before.Received, now.Received)
	s.Sent += increase(before.Sent, now.Sent)
	s.Requests += increase(before.Requests, now.Requests)
	s.Errors += increase(before.Errors, now.Errors)
	s.Durations = append(s.Durations, make([]uint64, increase(len(s.Durations), len(now.Durations)))...)
	for i, count := range now.Durations {
		if i < len(before.Durations) {
			count = increase(before.Durations[i], count)
		}
		s.Durations[i] += count
	}
	return s
}

func increase[T int | ~int64 | uint64](before, now T) T { return now - min(before, now) }

// History returns the newest samples that query selects.
func (r *Recorder) History(query Query) *History {
	r.mu.Lock()
	defer r.mu.Unlock()
	history := &History{Bounds: r.Bounds}
	for _, sample := range r.samples[:min(len(r.samples), max(0, query.Samples))] {
		selected := Sample{Elapsed: sample.Elapsed}
		if query.Stack == "" {
			selected.Host = sample.Host
		}
		for _, service := range sample.Services {
			if stack, _, _ := strings.Cut(service.ID, "/"); stack == query.Stack {
				selected.Services = append(selected.Services, service)
			}
		}
		history.Samples = append(history.Samples, selected)
	}
	return history
}
