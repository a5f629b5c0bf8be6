package recovery

import (
	"slices"
	"time"
)

const (
	// failureGrace is how long failing services get once data and images are back, and again whenever
	// one more of them serves.
	failureGrace = time.Minute
	// steadyTime is how long all services must serve. One without a health check is healthy for a
	// moment before it crashes.
	steadyTime = 3 * time.Second
)

// LostService is a service that should run and does not serve with all of its replicas.
type LostService struct {
	Service      string `json:"service"`
	State        State  `json:"state" enum:"pending,waiting,failed"`
	Detail       string `json:"detail"`
	Remedy       string `json:"remedy,omitempty"`
	FailedBefore bool   `json:"failedBefore,omitempty" doc:"it was already failing when the state was backed up"`
}

// Image is the state of a service's built or pushed image. The zero value means that nodes can get it.
type Image struct {
	Lost            bool
	Problem, Remedy string // empty while it is being restored or rebuilt
}

// RestoresVolumes reports whether volumes are still coming back by themselves.
func (p Progress) RestoresVolumes() bool {
	return p.Listing || slices.ContainsFunc(p.Volumes, func(v LostVolume) bool { return v.State == Pending || v.State == Restoring })
}

// HasService reports whether a service is in the given state.
func (p Progress) HasService(state State) bool {
	return slices.ContainsFunc(p.Services, func(s LostService) bool { return s.State == state })
}

// Watch decides when a recovery is over. The zero value is ready to use.
type Watch struct {
	busy, progressed, failing time.Time // when each was last observed
	fewest                    int       // services that did not serve, since busy
}

// Recent returns the time after which a failure is no longer attributed to a dependency that was starting.
func (w *Watch) Recent() time.Time { return w.busy.Add(failureGrace / 2) }

// Observe reports whether the recovery is over: nothing is being restored, and each service serves,
// needs an operator, or has failed for long enough.
func (w *Watch) Observe(now time.Time, busy bool, services []LostService) (over bool) {
	if busy = busy || w.busy.IsZero(); busy {
		w.busy = now
	}
	if busy || len(services) < w.fewest {
		w.progressed, w.fewest = now, len(services)
	}
	p := Progress{Services: services}
	if busy || p.HasService(Pending) || p.HasService(Failed) {
		w.failing = now
	}
	return !p.HasService(Pending) && (now.Sub(w.failing) >= steadyTime || now.Sub(w.progressed) >= failureGrace)
}
