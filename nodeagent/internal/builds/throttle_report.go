package builds

import (
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// throttleReportAfter is how long a build must have been throttled, in total, before that is reported.
// The report ends when the build has run freely for as long.
const throttleReportAfter = time.Minute

// throttleReport records why the running build is slow. Throttles come and go within seconds, which is
// too often for the node's description.
type throttleReport struct {
	mu    sync.Mutex
	spans map[swarm.BuildThrottle]throttleSpan
}

type throttleSpan struct {
	total   time.Duration
	sampled time.Time
	active  time.Time // when the throttle was last in force
}

func (r *throttleReport) observe(kind swarm.BuildThrottle, active bool, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	span, known := r.spans[kind]
	if active && known {
		span.total, span.active = span.total+now.Sub(span.sampled), now
	} else if now.Sub(span.active) >= throttleReportAfter {
		span.total = 0
	}
	if span.sampled = now; r.spans == nil {
		r.spans = map[swarm.BuildThrottle]throttleSpan{}
	}
	r.spans[kind] = span
}

func (r *throttleReport) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spans = nil
}

// Throttle returns the resource for which the running build has been throttled for a while, if any.
func (r *Runner) Throttle() swarm.BuildThrottle {
	r.throttles.mu.Lock()
	defer r.throttles.mu.Unlock()
	for _, kind := range []swarm.BuildThrottle{swarm.ThrottledCPU, swarm.ThrottledDisk} {
		if r.throttles.spans[kind].total >= throttleReportAfter {
			return kind
		}
	}
	return ""
}
