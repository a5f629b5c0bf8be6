package nodeagent

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const oomPollInterval = 3 * time.Second

// watchOOMKills reports OOM kills in containers that keep running. As long as nothing is killed,
// each poll reads a single file, regardless of the number of containers.
func (a *Agent) watchOOMKills(ctx context.Context) error {
	// The kernel increments the host's OOM counter just before the cgroup's counter. After the
	// host's counter changes, the cgroups are therefore read again on the next poll.
	var last, beforeLast int
	for sleep.For(ctx, sleep.Aligned(oomPollInterval)) == nil {
		total := a.runtime.HostOOMKills()
		if total != beforeLast {
			kills := a.runtime.OOMKills()
			for _, w := range a.everyone() {
				w.setOOMKills(kills[w.id])
			}
		}
		beforeLast, last = last, total
	}
	return nil
}

func (w *worker) setOOMKills(kills int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if kills > w.seen.OOMKills {
		w.seen.OOMKills, w.seen.LastOOMKill = kills, time.Now()
		poke(w.wake)
	}
}
