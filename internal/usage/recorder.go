package usage

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
)

// An Archive stores frames for Retention.
type Archive interface {
	Append(Frame)
	Read(context.Context, Range) (*Report, error)
}

// Recorder turns readings into a bounded history. It is safe for concurrent use.
type Recorder struct {
	Archive Archive // optional

	mu      sync.Mutex
	last    Reading
	ended   map[string]Task // since the last reading, by task ID
	samples []Sample        // newest first
}

// End adds the final counters of a task to the next reading, which would miss a short task altogether.
func (r *Recorder) End(id string, task Task) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended == nil {
		r.ended = map[string]Task{}
	}
	r.ended[id] = task
}

// Add records the usage since the previous reading.
func (r *Recorder) Add(now Reading) {
	if frame, ok := r.add(now); ok && r.Archive != nil {
		r.Archive.Append(frame)
	}
}

func (r *Recorder) add(now Reading) (Frame, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.last
	r.last = now
	if last.At.IsZero() {
		return Frame{}, false
	}
	sample := Sample{Elapsed: now.At.Sub(last.At), Host: now.Host, Services: servicesBetween(last, now)}
	sample.Host.Busy, sample.Host.Idle = increase(last.Host.Busy, now.Host.Busy), increase(last.Host.Idle, now.Host.Idle)
	r.samples = slices.Insert(r.samples[:min(len(r.samples), MaxSamples-1)], 0, sample)
	frame := frameBetween(last, now, r.ended)
	r.ended = nil
	return frame, true
}

// servicesBetween returns the usage of replicas and routes, for the samples in memory.
func servicesBetween(last, now Reading) []Service {
	sums := map[string]Service{}
	for id, task := range now.Tasks {
		before, known := last.Tasks[id]
		if !known {
			before = task // its counters may cover much more than this interval
		}
		if !task.Run {
			sums[task.ID] = sums[task.ID].plusIncrease(before.Service, task.Service)
		}
	}
	for before, route := range activeRoutes(last, now) {
		sums[route.ID] = sums[route.ID].plusIncrease(before.Service, route.Service)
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

// History returns what query selects.
func (r *Recorder) History(ctx context.Context, query Query) (*History, error) {
	if query.Range == nil || r.Archive == nil {
		return r.recent(query), nil
	}
	report, err := r.Archive.Read(ctx, *query.Range)
	return &History{Report: report}, err
}

func (r *Recorder) recent(query Query) *History {
	r.mu.Lock()
	defer r.mu.Unlock()
	history := &History{Bounds: Bounds[:]}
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
