package controller

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A key is failing once it has failed this often in a row, for this long.
const (
	failingCount = 3
	failingTime  = time.Minute
)

// A Monitor collects the results of controllers, across terms. The zero value is ready.
type Monitor struct{ byName sync.Map }

type monitorKey struct{}

// Observe returns a context in which Run reports to m. It passes through the Lead methods of other
// packages, whose signatures are released.
func (m *Monitor) Observe(ctx context.Context) context.Context {
	return context.WithValue(ctx, monitorKey{}, m)
}

type stats struct {
	reconciles, errors, busy atomic.Int64
	explained                atomic.Bool
	failures                 Retries[string]
}

func (m *Monitor) statsOf(name string) *stats {
	s, _ := m.byName.LoadOrStore(name, new(stats))
	return s.(*stats)
}

// Status is the state of a controller.
type Status struct {
	Name               string
	Reconciles, Errors int64
	Busy               time.Duration // spent in Reconcile

	// These describe the key that has been failing longest. They are zero if none is failing.
	Key, Error string
	Since      time.Time
}

// Status returns the state of each controller that has run on this manager, sorted by name.
func (m *Monitor) Status() (all []Status) {
	for name, value := range m.byName.Range {
		s := value.(*stats)
		status := Status{Name: name.(string), Reconciles: s.reconciles.Load(), Errors: s.errors.Load(), Busy: time.Duration(s.busy.Load())}
		s.failures.mu.Lock()
		for key, f := range s.failures.failures {
			first := status.Key == "" || cmp.Or(f.since.Compare(status.Since), strings.Compare(key, status.Key)) < 0
			if first && f.count >= failingCount && time.Since(f.since) >= failingTime && !f.forgotten() && !s.explained.Load() {
				status.Key, status.Error, status.Since = key, f.message, f.since
			}
		}
		s.failures.mu.Unlock()
		all = append(all, status)
	}
	slices.SortFunc(all, func(a, b Status) int { return strings.Compare(a.Name, b.Name) })
	return all
}
