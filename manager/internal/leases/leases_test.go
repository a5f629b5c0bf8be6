package leases

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

type fakeLog struct {
	term    atomic.Uint64
	flushed func()
}

func (l *fakeLog) ConfirmTerm(context.Context) (uint64, error) { return l.term.Load(), nil }
func (l *fakeLog) Flush()                                      { l.flushed() }

// leadFor runs a test with a table whose term began the given time ago.
func leadFor(t *testing.T, age time.Duration, test func(*testing.T, *Table, *fakeLog)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		log := &fakeLog{flushed: func() {}}
		log.term.Store(7)
		table := &Table{Log: log}
		table.Observe(7)
		time.Sleep(age)
		test(t, table, log)
	})
}

func TestFenceWaitsForTheLastGrant(t *testing.T) {
	leadFor(t, time.Hour, func(t *testing.T, table *Table, _ *fakeLog) {
		expiry := time.Now().Add(swarm.LeaseDuration)
		if err := table.Grant(t.Context(), "w1"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		go table.Grant(t.Context(), "w2") //nolint:errcheck // another node's lease must not matter
		called := false
		err := table.Fence(t.Context(), "w1", func(lastWrite time.Time, term uint64) error {
			called = true
			if !lastWrite.Equal(expiry) || time.Since(expiry) != margin || term != 7 {
				t.Errorf("commit(%s, %d) at %s, want (%s, 7) %s later", lastWrite, term, time.Now(), expiry, margin)
			}
			return nil
		})
		if err != nil || !called {
			t.Errorf("Fence = %v, commit called = %v", err, called)
		}
	})
}

func TestNewLeaderAssumesAGrantAtTheStartOfItsTerm(t *testing.T) {
	leadFor(t, time.Hour, func(t *testing.T, table *Table, log *fakeLog) {
		log.term.Store(9) // another manager led term 8
		began := time.Now()
		if err := table.Fence(t.Context(), "w1", func(time.Time, uint64) error { return nil }); err != nil {
			t.Fatal(err)
		}
		if waited := time.Since(began); waited != swarm.LeaseDuration+margin {
			t.Errorf("waited %s, want a whole lease and the margin", waited)
		}
	})
}

func TestFenceDoesNotCommitIfALeaseMayBeValid(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(context.Context, *Table, *fakeLog)
		want      error
	}{
		"the node is back":   {func(ctx context.Context, table *Table, _ *fakeLog) { _ = table.Grant(ctx, "w1") }, ErrNodeBack},
		"another leader led": {func(_ context.Context, _ *Table, log *fakeLog) { log.term.Store(9) }, errTermChanged},
	} {
		t.Run(name, func(t *testing.T) {
			leadFor(t, 0, func(t *testing.T, table *Table, log *fakeLog) {
				time.AfterFunc(swarm.LeaseDuration, func() { c.meanwhile(t.Context(), table, log) })
				err := table.Fence(t.Context(), "w1", func(time.Time, uint64) error { t.Error("commit was called"); return nil })
				if !errors.Is(err, c.want) {
					t.Errorf("Fence = %v, want %v", err, c.want)
				}
			})
		})
	}
}

func TestNoLeaseIsGrantedUntilTheOutcomeOfACommitIsKnown(t *testing.T) {
	leadFor(t, time.Hour, func(t *testing.T, table *Table, log *fakeLog) {
		var during, flushing error
		log.flushed = func() { flushing = table.Grant(t.Context(), "w1") }
		err := table.Fence(t.Context(), "w1", func(time.Time, uint64) error {
			during = table.Grant(t.Context(), "w1")
			return context.DeadlineExceeded
		})
		if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(during, ErrFenced) || !errors.Is(flushing, ErrFenced) {
			t.Errorf("Fence = %v; Grant = %v during the commit and %v after it failed, want ErrFenced", err, during, flushing)
		}
		if err := table.Grant(t.Context(), "w1"); err != nil {
			t.Errorf("Grant after the fence = %v", err)
		}
	})
}

func TestNodeMayHoldALeaseUntilItsLastGrantExpires(t *testing.T) {
	leadFor(t, time.Hour, func(t *testing.T, table *Table, _ *fakeLog) {
		if err := table.Grant(t.Context(), "w1"); err != nil {
			t.Fatal(err)
		}
		if !table.MayHold("w1", 0) || table.MayHold("w2", 0) || table.MayHold("w1", time.Minute) {
			t.Error("only a recent lease of w1 can be valid")
		}
		time.Sleep(swarm.LeaseDuration + margin)
		if table.MayHold("w1", 0) {
			t.Error("the lease of w1 is still taken for valid")
		}
	})
}
