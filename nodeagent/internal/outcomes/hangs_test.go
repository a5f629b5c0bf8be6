package outcomes

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRequestFailsIfItTakesFarLongerThanItsURLEverHas(t *testing.T) {
	const waiting, abandoned = 0, 499
	for name, c := range map[string]struct {
		before, took     time.Duration // before is negative if the URL has never worked
		status           int
		overdue          bool
		requests, failed int
	}{
		"it is late":              {took: 3 * time.Second, status: waiting, overdue: true},
		"it hangs":                {took: 11 * time.Second, status: waiting, requests: 1, failed: 1},
		"the client gives up":     {took: 3 * time.Second, status: abandoned, requests: 1, failed: 1},
		"and much later":          {took: time.Minute, status: abandoned, requests: 1, failed: 1},
		"the client is impatient": {took: time.Second, status: abandoned},
		"it succeeds after all":   {took: time.Minute, status: 200, requests: 1},
		"it fails after all":      {took: time.Minute, status: 504, requests: 1, failed: 1},
		"a long poll":             {before: 30 * time.Second, took: 45 * time.Second, status: abandoned},
		"an unknown URL":          {before: -1, took: time.Minute, status: abandoned},
	} {
		synctest.Test(t, func(t *testing.T) {
			var r Recorder
			if c.before >= 0 {
				r.Add(Request{URL: "/cart", Start: time.Now().Add(-time.Hour), Status: 200, Took: c.before}, nil)
			}
			request, hangs := Request{URL: "/cart", Start: time.Now()}, make(chan bool, 1)
			w := r.Await(request, func() { hangs <- true })
			time.Sleep(c.took)
			if request.Status, request.Took = c.status, c.took; c.status == abandoned {
				r.Abandon(request.Start, w)
			} else if c.status != waiting {
				r.Add(request, w)
			}
			got := r.Summarize(request.Start)
			if got.Overdue != c.overdue || got.Counts.Requests != c.requests || got.Counts.Failed != c.failed {
				t.Errorf("%s: got %+v", name, got)
			}
			if want := c.before == 0 && c.took > 10*time.Second; len(hangs) > 0 != want {
				t.Errorf("%s: want a report of a hang: %t", name, want)
			}
		})
	}
}
