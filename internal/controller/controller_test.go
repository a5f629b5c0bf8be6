package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

var errBroken = errors.New("disk is broken")

// bench runs controllers in virtual time, and records their passes and log lines.
type bench struct {
	*testing.T
	Monitor
	began time.Time
	stop  func() error

	mu            sync.Mutex
	passes, lines []string
}

func inBench(t *testing.T, test func(*bench)) {
	synctest.Test(t, func(t *testing.T) { test(&bench{T: t}) })
}

func (b *bench) run(controllers ...Controller) {
	b.began = time.Now()
	ctx, cancel := context.WithCancel(b.Observe(b.Context()))
	done := make(chan error, 1)
	go func() { done <- Run(ctx, slog.New(slog.NewTextHandler(b, nil)), controllers...) }()
	b.stop = sync.OnceValue(func() error { cancel(); return <-done })
	b.Cleanup(func() { b.stop() })
	synctest.Wait()
}

func (b *bench) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = append(b.lines, string(line))
	return len(line), nil
}

// note records a pass as key@time.
func (b *bench) note(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.passes = append(b.passes, fmt.Sprint(key, "@", time.Since(b.began)))
}

func (b *bench) after(d time.Duration, want string) {
	b.Helper()
	time.Sleep(d)
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	if got := strings.Join(b.passes, " "); got != want {
		b.Errorf("got passes %q, want %q", got, want)
	}
	b.passes = nil
}

func (b *bench) logged() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.lines)
}

type outcome struct {
	Counters
	status.FailingController
}

func (b *bench) status(name string) outcome {
	s := outcome{Counters: b.Counters()[name]}
	for _, c := range b.Failing() {
		if c.Name == name {
			s.FailingController = c
		}
	}
	return s
}

// failing returns a controller whose passes fail with the error in cause.
func (b *bench) failing(name string, cause *atomic.Pointer[error]) Controller {
	return Wrap(name, func(context.Context) error { b.note(""); return *cause.Load() })
}

func errorOf(err error) *atomic.Pointer[error] {
	p := new(atomic.Pointer[error])
	p.Store(&err)
	return p
}

func (b *bench) openStore() *store.Store {
	keyring, err := seal.Create(filepath.Join(b.TempDir(), "keys"))
	if err != nil {
		b.Fatal(err)
	}
	state, err := store.Open(store.Config{Dir: b.TempDir(), Node: "m", Keyring: keyring})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { state.Close() })
	for !<-state.Leading() {
	}
	return state
}

func TestChangesAndDeadlinesReconcileOnlyTheirKeys(t *testing.T) {
	inBench(t, func(b *bench) {
		state := b.openStore()
		b.run(Controller{
			Store: state, Debounce: time.Second,
			Keys: func(changes store.Touched) (keys []string) {
				for _, id := range changes.Written {
					keys = append(keys, string(id))
				}
				return keys
			},
			Reconcile: func(_ context.Context, r Request) (requeueAt time.Time, _ error) {
				if b.note(r.Key); r.Key == "n1" && !r.Changes.Empty() {
					requeueAt = state.Now().Add(time.Minute)
				}
				return requeueAt, nil
			},
		})
		b.after(0, "")
		subscription := state.Subscribe()
		defer subscription.Close()
		subscription.Take()
		_, changed := subscription.Take()
		var first sync.WaitGroup
		first.Go(func() { <-changed; b.mu.Lock(); b.began = time.Now(); b.mu.Unlock() })
		for _, id := range []swarm.NodeID{"n2", "n1", "n2"} {
			if _, err := state.Propose(b.Context(), store.Command{PutNode: &swarm.Node{ID: id}}); err != nil {
				b.Fatal(err)
			}
		}
		first.Wait()
		b.after(time.Hour, "n1@1s n2@1s n1@1m2s")
	})
}

func TestFailingControllerBacksOffAndIsReportedWhileOthersRun(t *testing.T) {
	inBench(t, func(b *bench) {
		cause := errorOf(errBroken)
		explained := Wrap("explained", func(context.Context) error { return errBroken })
		explained.Explained = true
		b.run(b.failing("broken", cause), explained, PollLater("sound", time.Second, func(context.Context) error { return nil }))
		b.after(20*time.Second, "@0s @1s @3s @7s @12s @17s")
		if s := b.status("broken"); s.Error != "" || s.Errors != 6 {
			b.Errorf("after 20 s: %+v", s)
		}
		time.Sleep(40 * time.Second)
		synctest.Wait()
		if s := b.status("broken"); s.Error != errBroken.Error() || !s.Since.Equal(b.began) {
			b.Errorf("after a minute: %+v", s)
		}
		if sound, explained := b.status("sound"), b.status("explained"); sound.Reconciles != 60 || explained.Error != "" {
			b.Errorf("the others: %+v, %+v", sound, explained)
		}
		if b.logged() != 2 {
			b.Errorf("%d log lines, want one for each error", b.logged())
		}
		cause.Store(new(error))
		time.Sleep(MaxBackoff)
		if s := b.status("broken"); s.Error != "" {
			b.Errorf("after a success: %+v", s)
		}
	})
}

func TestFailuresEndWithTheTerm(t *testing.T) {
	inBench(t, func(b *bench) {
		b.run(b.failing("broken", errorOf(errBroken)))
		time.Sleep(time.Hour)
		if err, s := b.stop(), b.status("broken"); err != nil || s.Error != "" || s.Errors == 0 {
			b.Errorf("Run = %v; %+v", err, s)
		}
	})
}

func TestLostRaceIsRetriedAtOnceAndIsNoError(t *testing.T) {
	inBench(t, func(b *bench) {
		b.run(b.failing("racing", errorOf(fmt.Errorf("decide: %w", store.ErrStale))))
		b.after(10*time.Millisecond, "@0s @1ms @3ms @7ms")
		if s := b.status("racing"); s.Errors != 0 || b.logged() != 0 {
			b.Errorf("%+v, %d log lines", s, b.logged())
		}
	})
}

func TestLostLeadershipStopsEveryController(t *testing.T) {
	inBench(t, func(b *bench) {
		deposed := PollLater("deposed", 2500*time.Millisecond, func(context.Context) error { return store.ErrNotLeader })
		b.run(
			Wrap("outer", func(ctx context.Context) error { return Run(ctx, nil, deposed) }),
			Poll("other", time.Second, func(context.Context) error { b.note(""); return nil }),
		)
		b.after(time.Minute, "@0s @1s @2s")
		if err := b.stop(); !errors.Is(err, store.ErrNotLeader) {
			b.Errorf("Run = %v", err)
		}
	})
}

func TestFailedPollWaitsForItsInterval(t *testing.T) {
	inBench(t, func(b *bench) {
		b.run(Poll("hourly", time.Hour, func(context.Context) error { b.note(""); return errBroken }))
		b.after(150*time.Minute, "@0s @1h0m0s @2h0m0s")
		if s := b.status("hourly"); s.Error == "" {
			b.Errorf("three failures are not reported: %+v", s)
		}
	})
}

func TestCallsSkipTheDebounceAndSignalsDoNot(t *testing.T) {
	inBench(t, func(b *bench) {
		calls, wake := make(chan Call), NewSignal()
		b.run(Controller{Deferred: true, Debounce: time.Second, Calls: calls, Wake: wake, Reconcile: func(_ context.Context, r Request) (time.Time, error) {
			b.note(fmt.Sprint(r.Key, ":", r.Woken))
			return time.Time{}, nil
		}})
		for _, key := range []string{"b", "", "a"} {
			calls <- func(context.Context) string { return key }
		}
		wake.Notify()
		b.after(time.Minute, "b:false@0s a:false@0s *:true@1s")
	})
}

func TestItemsOfAPassFailIndependently(t *testing.T) {
	inBench(t, func(b *bench) {
		var gone atomic.Bool
		b.run(Poll("items", time.Second, func(ctx context.Context) error {
			if !BackingOff(ctx, "shop") && !gone.Load() {
				b.note("shop")
				Report(ctx, "shop", errBroken)
			}
			Report(ctx, "blog", nil)
			return nil
		}))
		b.after(10*time.Second, "shop@0s shop@1s shop@3s shop@7s")
		if time.Sleep(time.Minute); b.status("items").Item != "shop" {
			b.Errorf("got %+v", b.status("items"))
		}
		gone.Store(true)
		if time.Sleep(2 * forgetAfter); b.status("items").Item != "" {
			b.Errorf("an item that is no longer retried still fails: %+v", b.status("items"))
		}
	})
}

func TestOneJobRunsForEachKey(t *testing.T) {
	inBench(t, func(b *bench) {
		var jobs Jobs
		b.run(Poll("uploads", time.Second, func(ctx context.Context) error {
			jobs.Start(ctx, "bucket", func(context.Context) error {
				b.note("")
				time.Sleep(2500 * time.Millisecond)
				return errBroken
			})
			return nil
		}))
		b.after(7*time.Second, "@0s @3s @6s")
		b.stop()
		if jobs.Wait(); b.status("uploads").Errors != 2 || jobs.Busy("bucket") {
			b.Errorf("got %+v", b.status("uploads"))
		}
	})
}

func TestPassOrCallThatHangsIsStuckUntilItReturns(t *testing.T) {
	inBench(t, func(b *bench) {
		release, calls := make(chan struct{}), make(chan Call)
		inner := Poll("hangs", 0, func(context.Context) error { <-release; return nil })
		inner.Calls = calls
		b.run(Wrap("hangs", func(ctx context.Context) error { return Run(ctx, nil, inner) }))
		for _, what := range []string{"pass", "call"} {
			began := time.Now()
			if b.after(stuckAfter-time.Second, ""); b.Failing() != nil {
				b.Errorf("a slow %s: got %+v", what, b.Failing())
			}
			if b.after(time.Second, ""); !b.status("hangs").Stuck || !b.status("hangs").Since.Equal(began) {
				b.Errorf("a %s that hangs: got %+v", what, b.Failing())
			}
			release <- struct{}{}
			if b.after(time.Hour, ""); b.Failing() != nil {
				b.Errorf("after the %s: got %+v", what, b.Failing())
			}
			calls <- func(context.Context) string { <-release; return "" }
		}
		close(release)
	})
}

func TestASlowPassSaysWhatItIsDoing(t *testing.T) {
	inBench(t, func(b *bench) {
		b.run(Poll("commits", 0, func(ctx context.Context) error {
			Describe(ctx, "", "reading")
			Step(ctx, time.Hour)
			return sleep.For(ctx, time.Minute)
		}))
		if b.after(slowAfter/2, ""); b.Failing() != nil {
			b.Errorf("at first: got %+v", b.Failing())
		}
		if b.after(slowAfter, ""); len(b.Failing()) != 1 || b.Failing()[0].Error != "reading" {
			b.Errorf("while it is slow: got %+v", b.Failing())
		}
		if b.after(time.Minute, ""); b.Failing() != nil {
			b.Errorf("afterwards: got %+v", b.Failing())
		}
	})
}

func TestLongWorkIsStuckOnlyAfterItsTimeout(t *testing.T) {
	inBench(t, func(b *bench) {
		var jobs Jobs
		wait := func(ctx context.Context) error { <-ctx.Done(); return nil }
		b.run(
			Wrap("term", wait),
			Poll("job", time.Second, func(ctx context.Context) error { jobs.Start(ctx, "backup", wait); return nil }),
			Poll("items", 0, func(ctx context.Context) error {
				for sleep.For(ctx, time.Minute) == nil {
					Report(ctx, "shop", nil)
				}
				return nil
			}),
			Poll("copy", 0, func(ctx context.Context) error { Step(ctx, time.Hour); return wait(ctx) }),
		)
		if b.after(time.Hour, ""); b.Failing() != nil {
			b.Errorf("within the timeout: got %+v", b.Failing())
		}
		if b.after(stuckAfter, ""); len(b.Failing()) != 1 || !b.status("copy").Stuck {
			b.Errorf("after the timeout: got %+v", b.Failing())
		}
	})
}
