package network

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/network/notifications"
)

// changedSpaces collects the IDs (NSIDs) of container namespaces that have changed.
type changedSpaces struct {
	unavailable atomic.Bool   // the kernel does not send notifications
	notify      chan struct{} // signaled when an ID is added

	mu    sync.Mutex
	nsids map[int]bool
}

func newChangedSpaces() *changedSpaces {
	return &changedSpaces{notify: make(chan struct{}, 1), nsids: map[int]bool{}}
}

func (r *changedSpaces) add(nsid int) {
	r.mu.Lock()
	r.nsids[nsid] = true
	r.mu.Unlock()
	select {
	case r.notify <- struct{}{}:
	default:
	}
}

func (r *changedSpaces) take() map[int]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := r.nsids
	r.nsids = map[int]bool{}
	return taken
}

// watchSpaces checks container namespaces shortly after they change. It pauses between checks so
// that they take at most 1% of the time. The pauses are shorter for the first few repairs after a
// quiet period.
func (w *watcher) watchSpaces(ctx context.Context) {
	repairs, last := 0, time.Time{} // repairs since the last quiet period
	for {
		start, share := time.Now(), lookShare
		if w.repairByNSID(ctx, w.spaces.take()) { // the first call only assigns an ID to each namespace
			if start.Sub(last) > quietSpell {
				repairs = 0
			}
			repairs, last = repairs+1, start
			share = min(repairs*repairs, lookShare)
		}
		_ = sleep.For(ctx, min(lookEvery, time.Duration(share)*time.Since(start)))
		select {
		case <-ctx.Done():
			return
		case <-w.spaces.notify:
		}
		_ = sleep.For(ctx, settling)
	}
}

// repairByNSID checks the namespaces with the given IDs and reports whether any needed repair.
func (w *watcher) repairByNSID(ctx context.Context, nsids map[int]bool) bool {
	n := w.network
	spaces := slices.DeleteFunc(n.kernel.known(), func(name string) bool { return name == "" })
	changed, err := notifications.Numbered(n.kernel.path(""), nsids, spaces, n.kernel.path)
	if err != nil {
		n.log.Debug("failed to identify changed container namespaces", "err", err)
	}
	if len(changed) == 0 || !n.differs(ctx, changed...) {
		return false
	}
	w.repair(ctx, everyone)
	return true
}

// roundRobin splits the namespaces into batches in name order, one batch per poll. A full cycle
// through all namespaces takes up to lookParts polls.
type roundRobin struct{ last string }

func (t *roundRobin) next(spaces []string) []string {
	from, found := slices.BinarySearch(spaces, t.last)
	if found {
		from++
	}
	if from == len(spaces) {
		from = 0
	}
	batch := spaces[from:min(len(spaces), from+(len(spaces)+lookParts-1)/lookParts)]
	if len(batch) > 0 {
		t.last = batch[len(batch)-1]
	}
	return batch
}
