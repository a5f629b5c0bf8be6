package traffic

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/swarm"
)

// application gets ten visitors a second. Its functions take the time since it was started.
type application struct {
	started      time.Time
	latency      time.Duration // of the root
	root, visits func(age time.Duration) int
}

func (a application) Observe(_ context.Context, q observation.Query, _ int) (report observation.Report, _ error) {
	age := time.Since(a.started)
	report.Roots = []swarm.RootResponse{{Status: a.root(age)}}
	if time.Sleep(min(a.latency, q.Timeout)); a.latency > q.Timeout {
		report.Roots[0].Status, report.Roots[0].Error = 504, "no response in time"
	}
	for at := age - q.Window; at < age; at += 100 * time.Millisecond {
		if report.Visitors.Requests++; a.visits(at) >= 500 {
			report.Visitors.Failed++
		}
	}
	return report, nil
}

func observeFor(t *testing.T, duration time.Duration, a application) (result observation.Result) {
	synctest.Test(t, func(t *testing.T) {
		a.started = time.Now()
		o := NewObserver(a, time.Now)
		defer o.Close()
		o.Watch(t.Context(), "shop", []swarm.ResponseWatch{{Service: "web", Key: 1}})
		time.Sleep(duration)
		synctest.Wait()
		result = o.Results("shop")["web"]
	})
	return result
}

func TestStartIsNoticedSoonAndItsErrorsDoNotCount(t *testing.T) {
	const start = 300 * time.Millisecond
	status := func(age time.Duration) int {
		if age < start {
			return 502
		}
		return 200
	}
	got := observeFor(t, 5*time.Second, application{root: status, visits: status})
	if noticed := got.CountedFrom.Sub(got.Began); noticed < start || noticed > start*3/2 {
		t.Errorf("a start after %s was noticed after %s", start, noticed)
	}
	if got.Visitors.Requests == 0 || got.Visitors.Failed > 0 {
		t.Errorf("counted %+v, want only successes", got.Visitors)
	}
}

func TestSlowRootGetsMoreTime(t *testing.T) {
	works := func(time.Duration) int { return 200 }
	if got := observeFor(t, time.Minute+5*time.Second, application{root: works, visits: works, latency: 25 * time.Second}); got.Roots[0].Failed() {
		t.Errorf("got %s", got.Roots[0])
	}
}

func TestRootThatFailsNowAndThenKeepsTheCounts(t *testing.T) {
	got := observeFor(t, 30*time.Second, application{
		root:   func(age time.Duration) int { return 200 + 300*int(age/time.Second%2) },
		visits: func(time.Duration) int { return 500 },
	})
	if got.Visitors.Failed < 250 {
		t.Errorf("counted %+v in 30 seconds", got.Visitors)
	}
}
