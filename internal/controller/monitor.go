package controller

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/activity"
	"github.com/gitswarm/gitswarm/manager/status"
)

// A key is failing once it has failed this often in a row, for this long.
const (
	failingCount = 3
	failingTime  = time.Minute
)

// stuckAfter is how long a pass may run without progress, beyond the timeout of its current Step.
const stuckAfter = 10 * time.Minute

// slowAfter is how long a pass runs before the Monitor reports what it is doing.
const slowAfter = 2 * time.Second

// A pass is a call of Reconcile, or a Call, that has not returned.
type pass struct {
	key, part, doing string
	began, stuckAt   time.Time
}

// A Monitor collects the results of controllers, across terms. The zero value is ready.
type Monitor struct {
	byName  sync.Map
	tracked sync.Map // of *status.FailingController, which describe running activities
}

type monitorKey struct{}

// Observe returns a context in which Run reports to m. It passes through the Lead methods of other
// packages, whose signatures are released.
func (m *Monitor) Observe(ctx context.Context) context.Context {
	return context.WithValue(ctx, monitorKey{}, m)
}

// Track returns a context for work that a controller has started in the background. The Monitor reports its slow
// activities like the slow passes of that key.
func Track(ctx context.Context, name, key string) context.Context {
	m, observed := ctx.Value(monitorKey{}).(*Monitor)
	if !observed {
		return ctx
	}
	return activity.Observe(ctx, func(description string) func() {
		entry := &status.FailingController{Name: name, Item: key, Error: description, Stuck: true, Since: time.Now()}
		m.tracked.Store(entry, nil)
		return func() { m.tracked.Delete(entry) }
	})
}

type stats struct {
	reconciles, errors, busy atomic.Int64
	explained                atomic.Bool
	failures                 Retries[string]
	pass                     atomic.Pointer[pass] // nil while idle
}

func (m *Monitor) statsOf(name string) *stats {
	s, _ := m.byName.LoadOrStore(name, new(stats))
	return s.(*stats)
}

// Counters are the totals of a controller on this manager.
type Counters struct {
	Reconciles, Errors int64
	Busy               time.Duration // spent in Reconcile
}

// Counters returns the totals of each controller that has run, by name.
func (m *Monitor) Counters() map[string]Counters {
	all := make(map[string]Counters)
	for name, value := range m.byName.Range {
		s := value.(*stats)
		all[name.(string)] = Counters{s.reconciles.Load(), s.errors.Load(), time.Duration(s.busy.Load())}
	}
	return all
}

// Failing returns the controllers that are stuck or keep failing, sorted by name, each with the key that began first.
// The passes that are slow at what they Describe follow them, and then the slow activities; see Track.
func (m *Monitor) Failing() (all []status.FailingController) {
	var slow []status.FailingController
	for name, value := range m.byName.Range {
		s := value.(*stats)
		if p := s.pass.Load(); p != nil && !time.Now().Before(p.stuckAt) {
			all = append(all, status.FailingController{Name: name.(string), Item: strings.TrimPrefix(p.key, All), Stuck: true, Since: p.began})
			continue
		}
		if p := s.pass.Load(); p != nil && p.doing != "" && time.Since(p.began) >= slowAfter {
			slow = append(slow, status.FailingController{Name: name.(string), Item: path.Join(p.key, p.part), Error: p.doing, Stuck: true, Since: p.began})
		}
		s.failures.mu.Lock()
		for key, f := range s.failures.failures {
			if f.count >= failingCount && time.Since(f.since) >= failingTime && !f.forgotten() && !s.explained.Load() {
				all = append(all, status.FailingController{Name: name.(string), Item: strings.TrimPrefix(key, All), Error: f.message, Since: f.since})
			}
		}
		s.failures.mu.Unlock()
	}
	for key := range m.tracked.Range {
		if entry := key.(*status.FailingController); time.Since(entry.Since) >= slowAfter {
			slow = append(slow, *entry)
		}
	}
	slices.SortFunc(all, func(a, b status.FailingController) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), a.Since.Compare(b.Since), strings.Compare(a.Item, b.Item))
	})
	return append(slices.CompactFunc(all, func(a, b status.FailingController) bool { return a.Name == b.Name }), slow...)
}
