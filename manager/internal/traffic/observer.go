package traffic

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// A root that was fast enough for the baseline has room to be slower afterwards. Each timeout doubles the next
	// one: abandoned requests would otherwise pile up in an application that fills a cache, and keep it slow.
	baselineTimeout = 5 * time.Second
	rootTimeout     = 10 * time.Second
	maxRootTimeout  = time.Minute

	// If no node responds for this long, the result is empty, so that rollouts do not depend on the proxies.
	silenceTimeout = 30 * time.Second

	retryDelay      = 200 * time.Millisecond
	minInterval     = 50 * time.Millisecond
	failingInterval = time.Second
	maxInterval     = 10 * time.Second
)

// Responder asks the nodes how a service responds. attempt counts the failures in a row.
type Responder interface {
	Observe(ctx context.Context, q observation.Query, attempt int) (observation.Report, error)
}

// Observer carries out the watches that the reconciler asks for. A new leader begins them again.
type Observer struct {
	nodes   Responder
	now     func() time.Time // the cluster's time
	running sync.WaitGroup

	mu     sync.Mutex
	stacks map[swarm.StackName]map[string]*watch
}

type watch struct {
	swarm.ResponseWatch
	result observation.Result
	cancel context.CancelFunc
}

// NewObserver returns an Observer without watches.
func NewObserver(nodes Responder, now func() time.Time) *Observer {
	return &Observer{nodes: nodes, now: now, stacks: map[swarm.StackName]map[string]*watch{}}
}

// Watch replaces the watches of a stack. They run until ctx is done, at the latest.
func (o *Observer) Watch(ctx context.Context, stack swarm.StackName, wanted []swarm.ResponseWatch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	previous, next := o.stacks[stack], map[string]*watch{}
	for _, want := range wanted {
		w := previous[want.Service]
		if w != nil && w.Key == want.Key {
			delete(previous, want.Service)
		} else {
			watchCtx, cancel := context.WithCancel(ctx)
			w = &watch{result: observation.Result{Key: want.Key, Began: o.now()}, cancel: cancel}
			o.running.Go(func() { o.run(watchCtx, stack, w) })
		}
		w.ResponseWatch, next[want.Service] = want, w
	}
	for _, w := range previous {
		w.cancel()
	}
	if o.stacks[stack] = next; len(next) == 0 {
		delete(o.stacks, stack)
	}
}

// Results returns the latest results of a stack's watches, by service. It is nil if nothing can be observed.
func (o *Observer) Results(stack swarm.StackName) map[string]observation.Result {
	if o.nodes == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	results := map[string]observation.Result{}
	for service, w := range o.stacks[stack] {
		results[service] = w.result
	}
	return results
}

// Close ends all watches.
func (o *Observer) Close() {
	o.mu.Lock()
	for _, watches := range o.stacks {
		for _, w := range watches {
			w.cancel()
		}
	}
	clear(o.stacks)
	o.mu.Unlock()
	o.running.Wait()
}

func (o *Observer) run(ctx context.Context, stack swarm.StackName, w *watch) {
	began := time.Now()
	countFrom, fewestFailing, timeout := began, math.MaxInt, rootTimeout
	for ctx.Err() == nil {
		want, at, report := o.ask(ctx, stack, w, began, countFrom, timeout)
		if slices.ContainsFunc(report.Roots, observation.TimedOut) {
			timeout = min(2*timeout, maxRootTimeout)
		}
		failing := 0
		for _, root := range report.Roots {
			if root.Failed() {
				failing++
			}
		}
		o.mu.Lock()
		if failing < fewestFailing && !want.Baseline { // so a root that fails now and then does not reset the counts
			countFrom, fewestFailing, w.result.CountedFrom = time.Now(), failing, o.now()
			report = observation.Report{Roots: report.Roots, OldRoots: report.OldRoots}
		}
		w.result.At, w.result.Report = at, report
		o.mu.Unlock()
		if want.Baseline {
			return
		}
		_ = sleep.For(ctx, nextInterval(report, time.Since(began)))
	}
}

// ask returns the next report, with what was asked and when. The report is empty if the nodes stay silent.
func (o *Observer) ask(
	ctx context.Context, stack swarm.StackName, w *watch, began, countFrom time.Time, timeout time.Duration,
) (want swarm.ResponseWatch, at time.Time, _ observation.Report) {
	first := time.Now()
	for attempt := 0; ; attempt++ {
		o.mu.Lock()
		want, at = w.ResponseWatch, o.now()
		o.mu.Unlock()
		window, limit := time.Since(countFrom), silenceTimeout
		q := observation.Query{
			Service: swarm.NewServiceID(stack, want.Service), Task: want.Task, OldTask: want.OldTask, Withheld: want.Routes,
			Window: window, WarmWindow: min(window, time.Since(began)-want.WarmUp), Timeout: timeout, Baseline: want.Baseline,
		}
		if want.Baseline {
			q.Window, q.WarmWindow, q.Timeout, limit = observation.MaxWindow, 0, baselineTimeout, baselineTimeout
		}
		report, err := o.nodes.Observe(ctx, q, attempt)
		if err == nil || time.Since(first) >= limit || sleep.For(ctx, retryDelay) != nil {
			return want, at, report
		}
	}
}

// nextInterval is short while an application may be about to listen, because the rollout waits for that.
func nextInterval(report observation.Report, age time.Duration) time.Duration {
	switch {
	case slices.ContainsFunc(report.Roots, swarm.RootResponse.Unavailable):
		return min(max(age/4, minInterval), failingInterval)
	case report.Ongoing || report.Overdue || slices.ContainsFunc(report.Roots, swarm.RootResponse.Failed):
		return failingInterval
	}
	return min(max(age/10, failingInterval), maxInterval)
}
