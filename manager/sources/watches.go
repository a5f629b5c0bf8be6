package sources

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/swarm"
)

// Watches polls the cluster's sources while this manager is the leader, and fetches on demand.
type Watches struct {
	config  Config
	reports chan gitsync.Report // fetch results, read by the accepter
	retries chan swarm.SourceID // sources whose latest commit the accepter should process again

	mu      sync.Mutex
	running map[swarm.SourceID]*watch
	waiters map[swarm.SourceID][]waiter
}

func newWatches(config Config) *Watches {
	return &Watches{
		config: config, reports: make(chan gitsync.Report), retries: make(chan swarm.SourceID, 1),
		running: make(map[swarm.SourceID]*watch), waiters: make(map[swarm.SourceID][]waiter),
	}
}

// Answers returns the channel of fetch reports. The receiver must call Processed for each report.
func (s *Watches) Answers() <-chan gitsync.Report { return s.reports }

// Retries returns the channel of sources whose latest commit should be processed again.
func (s *Watches) Retries() <-chan swarm.SourceID { return s.retries }

// A watch is the polling loop of one source.
type watch struct {
	source  swarm.Source // as returned by watchedFields
	stop    context.CancelFunc
	trigger chan struct{} // capacity 1, so that fetch requests coalesce
}

// Lead watches every source of the cluster until ctx is done, starting and stopping watches as
// sources are added, changed or removed.
func (s *Watches) Lead(ctx context.Context) error {
	var watches sync.WaitGroup
	defer watches.Wait()
	defer s.stopAll()
	reconcile := func(ctx context.Context, r controller.Request) (never time.Time, _ error) {
		if r.Changes.Everything || len(r.Changes.Sources) > 0 {
			s.syncWatches(ctx, s.config.Store.View().Sources(), &watches)
		}
		return never, nil
	}
	return controller.Run(ctx, nil, controller.Controller{Name: "sources", Store: s.config.Store, Reconcile: reconcile})
}

// syncWatches starts, restarts and stops watches to match sources.
func (s *Watches) syncWatches(ctx context.Context, sources []swarm.Source, watches *sync.WaitGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wanted := make(map[swarm.SourceID]bool)
	for _, source := range sources {
		source = watchedFields(source)
		wanted[source.ID] = source.Suspended == ""
		old, running := s.running[source.ID]
		if running && fmt.Sprint(old.source) == fmt.Sprint(source) {
			continue
		}
		if running {
			old.stop()
			delete(s.running, source.ID)
		}
		if source.Suspended == "" {
			s.start(ctx, source, watches)
		}
	}
	for id, w := range s.running {
		if !wanted[id] {
			w.stop()
			delete(s.running, id)
		}
	}
}

// watchedFields returns source without the fields that do not affect its watch.
func watchedFields(source swarm.Source) swarm.Source {
	source.Status, source.Approved = swarm.SourceStatus{}, false
	source.Reviews, source.Unreviewed, source.Unreported, source.PreviewContext = nil, "", "", ""
	source.Statuses, source.Refreshes = swarm.StatusProgress{}, nil
	return source
}

func (s *Watches) start(ctx context.Context, source swarm.Source, watches *sync.WaitGroup) {
	ctx, stop := context.WithCancel(controller.Track(ctx, "sources", string(source.ID)))
	w := &watch{source: source, stop: stop, trigger: make(chan struct{}, 1)}
	s.running[source.ID] = w
	watches.Go(func() {
		for {
			credential, err := Credential(ctx, s.config.Blobs, source.Credential)
			if err == nil {
				err = s.config.Syncer.Watch(ctx, source, credential, w.trigger, func(report gitsync.Report) { s.send(ctx, report) })
			}
			if err == nil || ctx.Err() != nil {
				return
			}
			s.send(ctx, gitsync.Report{Source: source.ID, Problem: err, At: now()})
			select { // retry on the next fetch request, whose caller also needs a report
			case <-ctx.Done():
				return
			case <-w.trigger:
			}
		}
	})
}

// send delivers a report to the accepter.
func (s *Watches) send(ctx context.Context, report gitsync.Report) {
	select {
	case s.reports <- report:
	case <-ctx.Done():
	}
}

func (s *Watches) stopAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, w := range s.running {
		w.stop()
		delete(s.running, id)
	}
}

// isUpToDate reports whether the source's watch uses its current configuration.
func (s *Watches) isUpToDate(id swarm.SourceID) bool {
	source, found := s.config.Store.View().Source(id)
	if !found || source.Suspended != "" {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.running[id]
	return w != nil && fmt.Sprint(w.source) == fmt.Sprint(watchedFields(source))
}

// Retry requests that the source's latest commit be processed again, which retries its waiting
// stacks.
func (s *Watches) Retry(ctx context.Context, source swarm.SourceID) error {
	leading, stop := s.config.Store.WhileLeader(ctx)
	defer stop()
	select {
	case s.retries <- source:
	case <-leading.Done(): // a new leader reads every source again
		if ctx.Err() != nil {
			return fmt.Errorf("retry source %s: %w", source, ctx.Err())
		}
	}
	return nil
}

// RetryWaiting retries every source that has a stack waiting on an external dependency or rejected
// by policy.
func (s *Watches) RetryWaiting(ctx context.Context) error {
	tried := make(map[swarm.SourceID]bool)
	for _, record := range s.config.Store.View().Stacks() {
		if record.Problem == nil || record.Problem.Kind != swarm.ProblemWaiting && record.Problem.Kind != swarm.ProblemPolicy || tried[record.Source] {
			continue
		}
		tried[record.Source] = true
		if err := s.Retry(ctx, record.Source); err != nil {
			return err
		}
	}
	return nil
}

// triggerFetch requests an immediate fetch if the source is being watched.
func (s *Watches) triggerFetch(id swarm.SourceID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.running[id]; w != nil {
		select {
		case w.trigger <- struct{}{}:
		default: // a fetch is already pending
		}
	}
}

// A waiter waits for a fetch that starts at or after a given time, until that fetch's report has
// been processed.
type waiter struct {
	since time.Time
	done  chan struct{}
}

func (s *Watches) awaitReport(id swarm.SourceID, since time.Time) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := waiter{since, make(chan struct{})}
	s.waiters[id] = append(s.waiters[id], w)
	return w.done
}

// Processed wakes the waiters for the report's source. A fetch that was already in flight when a
// waiter registered does not wake it.
func (s *Watches) Processed(report gitsync.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiters[report.Source] = slices.DeleteFunc(s.waiters[report.Source], func(w waiter) bool {
		if report.At.Before(w.since) {
			return false
		}
		close(w.done)
		return true
	})
}
