package supervisor

import (
	"cmp"
	"errors"
	"sync"
	"time"
)

const watchdogTicks = 10

var errHung = errors.New("the process stopped responding and was killed")

// startWatchdog kills the process unless stop is called within its timeout. A hung process serves no
// clients, and its late response would be mistaken for the response to the next request.
//
// It counts ticks instead of setting a deadline, so that a healthy process survives a pause of the
// daemon or of the whole machine.
func (r *remote) startWatchdog() (stop func()) {
	responded := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		tick := time.NewTicker(cmp.Or(r.timeout, patience) / watchdogTicks)
		defer tick.Stop()
		for range watchdogTicks {
			select {
			case <-responded:
				return
			case <-tick.C:
			}
		}
		r.hung.Store(true)
		r.kill()
	})
	return func() { close(responded); running.Wait() }
}
