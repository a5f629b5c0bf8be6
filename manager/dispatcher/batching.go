package dispatcher

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/persistent"
	"github.com/gitswarm/gitswarm/swarm"
)

// A delta carries a changed service with all its replicas, to every node on its networks. If each new
// replica had its own delta, starting n replicas would cost each node O(n²). New backends are therefore
// batched while many more are expected. Any other change is sent at once, and takes the batch along.
const (
	backendBatchWindow = 250 * time.Millisecond
	minPendingReplicas = 8
)

// canBatch reports whether the only difference between two lists of services is that services which
// are already reachable gained backends, and are waiting for many more.
func canBatch(old, now []service) bool {
	if len(old) != len(now) || !slices.ContainsFunc(now, service.expectsMany) {
		return false
	}
	now = slices.Clone(now)
	for i, before := range old {
		s := &now[i]
		if len(before.Backends) > 0 && s.expectsMany() && keepsBackends(before.Backends, s.Backends) {
			s.Backends, s.Named, s.Others, s.unlisted = before.Backends, before.Named, before.Others, before.unlisted
		}
	}
	return reflect.DeepEqual(old, now)
}

// expectsMany reports whether at least minPendingReplicas tasks should run but are not backends yet.
func (s service) expectsMany() bool {
	pending := 0
	for _, t := range s.unlisted {
		if t.precedence == 0 {
			pending++
		}
	}
	return pending >= minPendingReplicas
}

func keepsBackends(old, now []swarm.Backend) bool {
	removed, _ := persistent.Changed(old, now,
		func(a, b swarm.Backend) int { return cmp.Compare(a.Task, b.Task) },
		func(a, b swarm.Backend) bool { return reflect.DeepEqual(a, b) })
	return len(removed) == 0
}

// markBatched is like markChanged, but sends the change within backendBatchWindow instead of at once.
func (s *session) markBatched(stack swarm.StackName) {
	if len(s.dirty) == 0 { // otherwise a wakeup or a timer is pending
		s.dirty = make(map[swarm.StackName]bool)
		time.AfterFunc(backendBatchWindow, s.notify)
	}
	s.dirty[stack] = true
}

// flushBatches sends all batched changes now. A drain waits until every node is up to date, including
// the nodes that it does not concern.
func (d *Dispatcher) flushBatches() {
	for _, s := range d.sessions {
		if len(s.dirty) > 0 {
			s.notify()
		}
	}
}
