package outcomes

import "time"

// A page that hangs returns no error, so a request also fails if it takes far longer than its URL ever has. A long
// poll or a slow report sets its own measure with its first success.

const (
	// A request is overdue after twice its URL's longest time plus overdueMargin. It has failed if its client gives
	// up then, or once hangTimeout has passed too.
	overdueMargin = 2 * time.Second
	hangTimeout   = 8 * time.Second

	// suspiciousWait is how long a client must have waited in vain for any URL before the root is requested.
	suspiciousWait = 5 * time.Second
)

// Wait is a request that has no response yet.
type Wait struct {
	failure sample // what it counts as if it hangs
	overdue time.Time
	timer   *time.Timer
}

// Await records that a request was sent to a replica, and calls onHang if it fails for lack of a response. The caller
// must pass the result to Add or Abandon. It is nil if the URL has never worked.
func (r *Recorder) Await(request Request, onHang func()) *Wait {
	s := request.sample()
	s.failed, s.shouldWork = true, true
	r.mu.Lock()
	defer r.mu.Unlock()
	longest, known := r.longest(s.url)
	if !known || len(r.waits) >= maxSamples {
		return nil
	}
	w := &Wait{failure: s, overdue: request.Start.Add(2*longest + overdueMargin)}
	w.timer = time.AfterFunc(time.Until(w.overdue)+hangTimeout, func() {
		if r.Abandon(request.Start, w) {
			onHang()
		}
	})
	if r.waits == nil {
		r.waits = map[*Wait]bool{}
	}
	r.waits[w] = true
	return w
}

// endWait reports whether the request was still waiting. The caller holds mu.
func (r *Recorder) endWait(w *Wait) bool {
	waiting := r.waits[w]
	delete(r.waits, w)
	w.timer.Stop()
	return waiting
}

// Abandon records that a request will get no response, and reports whether that casts doubt on the service. w is the
// result of Await, or nil.
func (r *Recorder) Abandon(start time.Time, w *Wait) bool {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	failed := w != nil && r.endWait(w) && !now.Before(w.overdue)
	if failed {
		r.push(w.failure)
	}
	if !failed && now.Sub(start) < suspiciousWait {
		return false
	}
	r.abandoned = now
	return true
}

// hasOverdue reports whether a request that began after since is overdue. The caller holds mu.
func (r *Recorder) hasOverdue(since time.Time) bool {
	now := time.Now()
	for w := range r.waits {
		if w.failure.start >= since.UnixNano() && now.After(w.overdue) {
			return true
		}
	}
	return false
}
