package server

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestABatchWaitsBrieflyForTheClientsOfTheLastOne(t *testing.T) {
	const linger = 10 * time.Millisecond
	for name, c := range map[string]struct {
		returning int
		arrivals  []time.Duration // in ms; at 0, a write is already waiting
		size      int
		after     time.Duration // in ms
	}{
		"a lone client never waits":       {returning: 1, arrivals: []time.Duration{3}, size: 1, after: 3},
		"two groups become one":           {returning: 2, arrivals: []time.Duration{0, 3, 4, 5}, size: 3, after: 4},
		"a client does not return":        {returning: 2, arrivals: []time.Duration{0, 3, 11}, size: 2, after: 10},
		"a write after a pause goes now":  {returning: 5, arrivals: []time.Duration{50, 51}, size: 1, after: 50},
		"a large batch does not wait":     {returning: 5, arrivals: make([]time.Duration, lingerBelow), size: lingerBelow},
		"a full batch takes nothing more": {arrivals: make([]time.Duration, maxBatchWrites+1), size: maxBatchWrites},
	} {
		synctest.Test(t, func(t *testing.T) {
			writes, start := make(chan *pendingWrite, len(c.arrivals)), time.Now()
			for _, at := range c.arrivals {
				defer time.AfterFunc(at*time.Millisecond, func() { writes <- new(pendingWrite) }).Stop()
			}
			synctest.Wait()
			size := len(nextBatch(t.Context(), writes, c.returning, linger))
			if took := time.Since(start); size != c.size || took != c.after*time.Millisecond {
				t.Errorf("%s: %d writes after %v, want %d after %d ms", name, size, took, c.size, c.after)
			}
		})
	}
}
