package controller

import (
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
	FailingFor time.Duration
}

// Status returns the state of each controller that has run on this manager, sorted by name.
func (m *Monitor) Status() (all []Status) {
	for name, value := range m.byName.Range {
		s := value.(*stats)
		status := Status{Name: name.(string), Reconciles: s.reconciles.Load(), Errors: s.errors.Load(), Busy: time.Duration(s.busy.Load())}
		s.failures.mu.Lock()
		now := time.Now()
		for key, f := range s.failures.failures {
			lasted := now.Sub(f.since)
			first := lasted > status.FailingFor || lasted == status.FailingFor && key < status.Key
			if first && f.count >= failingCount && lasted >= failingTime && !f.forgotten() && !s.explained.Load() {
				status.Key, status.Error, status.FailingFor = key, f.message, lasted
			}
		}
		s.failures.mu.Unlock()
		all = append(all, status)
	}
	slices.SortFunc(all, func(a, b Status) int { return strings.Compare(a.Name, b.Name) })
	return all
}
