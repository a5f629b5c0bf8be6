// Package controller runs the leader's control loops. A controller declares what wakes it and how to
// reconcile one key. This package owns the subscription, deadlines, backoff, lost leadership and
// metrics. It stores nothing: progress belongs in the Raft log, where the next leader finds it.
package controller

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/util/timers"
	"github.com/gitswarm/gitswarm/manager/store"
)

// All is the key of a pass over everything that a controller manages.
const All = "*"

// The backoff of a key.
const (
	MaxBackoff   = 5 * time.Second
	minBackoff   = time.Second
	staleBackoff = time.Millisecond // after a lost race, the next view already shows the winner
)

// A Controller is a control loop. Its functions all run on one goroutine.
type Controller struct {
	Name string // in logs, metrics and conditions

	// Reconcile brings one key closer to its desired state. It returns when to call it again if
	// nothing changes, or zero for never. After an error it is called again with backoff.
	Reconcile func(context.Context, Request) (requeueAt time.Time, err error)

	// Store, if set, wakes the controller when the state changes, and its clock measures the deadlines.
	// Its change sets do not name backups, builds or images.
	Store *store.Store
	// Keys returns the keys that a change concerns. By default, every change concerns All.
	Keys func(store.Touched) []string

	Resync   time.Duration // interval of passes over All, which are also the retries of a failed one
	Deferred bool          // no pass at the start; not for a controller with a Store
	Debounce time.Duration // delay after any wake-up but a call, so that a burst of changes shares a pass
	Wake     Signal        // requests a pass over All
	Calls    <-chan Call

	// Explained means that other conditions name the causes of its failures, so they raise none.
	Explained bool

	blocks bool // Reconcile lasts for the whole term
}

// A Request is the argument of Reconcile.
type Request struct {
	Key     string
	Changes store.Touched // since the previous pass
	Resync  bool          // the Resync interval has elapsed
	Woken   bool          // Wake was signaled
}

// A Call runs on a controller's goroutine. The key that it returns, unless empty, is reconciled
// before the next call.
type Call func(context.Context) (key string)

// A Signal wakes a controller. Signals that arrive before it wakes are merged.
type Signal chan struct{}

// NewSignal returns a Signal.
func NewSignal() Signal { return make(Signal, 1) }

// Notify wakes the controller. It never blocks.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Poll returns a controller that calls pass at the start and then at each interval.
func Poll(name string, interval time.Duration, pass func(context.Context) error) Controller {
	reconcile := func(ctx context.Context, _ Request) (time.Time, error) { return time.Time{}, pass(ctx) }
	return Controller{Name: name, Resync: interval, Reconcile: reconcile}
}

// PollLater is like Poll, but the first pass waits for one interval.
func PollLater(name string, interval time.Duration, pass func(context.Context) error) Controller {
	c := Poll(name, interval, pass)
	c.Deferred = true
	return c
}

// Wrap returns a controller for a function that blocks until ctx is done, usually because it sets
// up state and then calls Run. If the function fails, it is restarted with backoff.
func Wrap(name string, lead func(context.Context) error) Controller {
	c := Poll(name, 0, lead)
	c.blocks = true
	return c
}

// Run runs the controllers until ctx is done, or until one of them meets store.ErrNotLeader, which
// is the only error that it returns. Either cancels the context that Reconcile received.
func Run(ctx context.Context, log *slog.Logger, controllers ...Controller) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	monitor, _ := ctx.Value(monitorKey{}).(*Monitor)
	var loops sync.WaitGroup
	for _, c := range controllers {
		l := &loop{Controller: c, log: cmp.Or(log, slog.New(slog.DiscardHandler)), stop: stop}
		l.stats = cmp.Or(monitor, new(Monitor)).statsOf(c.Name)
		loops.Go(func() { l.run(context.WithValue(ctx, loopKey{}, l)) })
	}
	loops.Wait()
	if err := context.Cause(ctx); errors.Is(err, store.ErrNotLeader) {
		return err
	}
	return nil
}

// A loop is a running Controller.
type loop struct {
	Controller
	log   *slog.Logger
	stats *stats
	stop  context.CancelCauseFunc
}

type loopKey struct{}

func (l *loop) run(ctx context.Context) {
	defer l.stats.failures.clear() // the next leader finds out for itself
	now, take := time.Now, func() (_ store.Touched, _ <-chan struct{}) { return }
	var keys []string
	if l.Store != nil {
		subscription := l.Store.Subscribe()
		defer subscription.Close()
		now, take = l.Store.Now, subscription.Take
	} else if !l.Deferred {
		keys = append(keys, All)
	}
	var resync <-chan time.Time
	if l.Resync > 0 {
		resync = time.After(sleep.Aligned(l.Resync))
	}
	deadlines := timers.New[string]()
	for request := (Request{}); ctx.Err() == nil; {
		var changed <-chan struct{}
		if request.Changes, changed = take(); !request.Changes.Empty() {
			keys = append(keys, l.keysOf(request.Changes)...)
		}
		for key := deadlines.Due(now()); key != ""; key = deadlines.Due(now()) {
			keys = append(keys, key)
		}
		slices.Sort(keys)
		for _, request.Key = range slices.Compact(keys) {
			if request.Key != "" && ctx.Err() == nil {
				deadlines.Set(request.Key, l.reconcile(ctx, request, now))
			}
		}

		request, keys = Request{}, nil
		select {
		case <-ctx.Done():
		case <-changed:
		case <-deadlines.Fires(now()):
		case <-resync:
			request.Resync, keys = true, []string{All}
			resync = time.After(sleep.Aligned(l.Resync))
		case <-l.Wake:
			request.Woken, keys = true, []string{All}
		case call := <-l.Calls:
			l.begin("")
			keys = []string{call(ctx)}
			l.end()
			continue
		}
		if l.Debounce > 0 {
			_ = sleep.For(ctx, l.Debounce) // the loop condition checks ctx
		}
	}
}

func (l *loop) keysOf(changes store.Touched) []string {
	if l.Keys == nil {
		return []string{All}
	}
	return l.Keys(changes)
}

// reconcile returns the key's next deadline.
func (l *loop) reconcile(ctx context.Context, request Request, now func() time.Time) time.Time {
	began := time.Now()
	l.begin(request.Key)
	requeueAt, err := l.Reconcile(ctx, request)
	l.end()
	delay := Report(ctx, request.Key, err)
	if ctx.Err() == nil {
		l.stats.reconciles.Add(1)
		l.stats.busy.Add(int64(time.Since(began)))
	}
	if delay == 0 || requeueAt.After(now()) && requeueAt.Before(now().Add(delay)) {
		return requeueAt
	}
	return now().Add(delay)
}

// begin and end enclose the work that the Monitor expects to return.
func (l *loop) begin(key string) {
	if now := time.Now(); !l.blocks {
		l.stats.pass.Store(&pass{key: key, began: now, stuckAt: now.Add(stuckAfter)})
	}
}

func (l *loop) end() {
	if !l.blocks { // it may share its name with the controller that it runs
		l.stats.pass.Store(nil)
	}
}

// Step announces that a pass has made progress, and that its next step may take up to timeout. Call it on the
// controller's goroutine, in passes that can add up to minutes. Outside a controller, it does nothing.
func Step(ctx context.Context, timeout time.Duration) {
	if l, running := ctx.Value(loopKey{}).(*loop); running && !l.blocks {
		if p := l.stats.pass.Load(); p != nil {
			l.stats.pass.CompareAndSwap(p, &pass{key: p.key, part: p.part, doing: p.doing, began: p.began, stuckAt: time.Now().Add(timeout + stuckAfter)})
		}
	}
}

// Describe says what a pass is doing, such as "reading main@3f2c91a", and optionally at which part of its key.
// The Monitor reports that once the pass is slow. Call it like Step.
func Describe(ctx context.Context, part, doing string) {
	if l, running := ctx.Value(loopKey{}).(*loop); running && !l.blocks {
		if p := l.stats.pass.Load(); p != nil {
			l.stats.pass.CompareAndSwap(p, &pass{key: p.key, part: part, doing: doing, began: p.began, stuckAt: p.stuckAt})
		}
	}
}

// Report records the result of work on a key, and returns how long to wait before a retry, or zero if
// none needs to be scheduled. The result of Reconcile is reported for it; call Report for the
// items of a pass that fail independently. Outside a controller, as in a simulation, it records nothing.
func Report(ctx context.Context, key string, err error) (retryAfter time.Duration) {
	l, running := ctx.Value(loopKey{}).(*loop)
	switch {
	case !running && err != nil:
		return MaxBackoff
	case !running:
		return 0
	case errors.Is(err, store.ErrNotLeader):
		l.stop(err)
	}
	if ctx.Err() != nil {
		return 0
	}
	Step(ctx, 0)
	base, limit := minBackoff, MaxBackoff
	stale, polled := errors.Is(err, store.ErrStale), key == All && l.Resync > 0
	if stale {
		base = staleBackoff
	} else if polled {
		base, limit = l.Resync, l.Resync
	}
	delay, repeated := l.stats.failures.Record(key, err, base, limit)
	if err == nil || stale {
		return delay
	}
	l.stats.errors.Add(1)
	l.stats.explained.Store(l.Explained)
	if !repeated {
		l.log.Warn("failed to reconcile; will retry", "controller", l.Name, "key", key, "err", err)
	}
	if polled {
		return 0
	}
	return delay
}

// BackingOff reports whether the delay after the last failure that was reported for a key still lasts.
func BackingOff(ctx context.Context, key string) bool {
	return ctx.Value(loopKey{}).(*loop).stats.failures.Waiting(key)
}
