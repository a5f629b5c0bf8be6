package router

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/swarm"
)

// pool load balances requests across the replicas of one service port. It persists while replicas
// are added and removed.
type pool struct {
	current  atomic.Pointer[replicaSet]
	split    atomic.Pointer[trafficSplit] // nil outside of rollouts
	cursor   atomic.Uint32
	activity activity
}

// replicaSet is an immutable snapshot of a pool's replicas.
type replicaSet struct {
	all        []*replica
	tasks      map[swarm.TaskID]string
	changed    chan struct{} // closed when this snapshot is replaced
	emptySince time.Time     // when all became empty; meaningless otherwise
	idling     swarm.Idling
	wokenAt    time.Time // when the preview last left the idle state
}

// replica is an upstream: a task that serves requests.
type replica struct {
	task     swarm.TaskID
	address  string
	scheme   swarm.RouteScheme // overrides the route's scheme if set
	stickyID string            // identifies the replica in cookies without revealing its address

	inFlight     atomic.Int64 // number of requests in progress
	removed      atomic.Bool  // no longer in the pool; gets no new requests
	dialFailures atomic.Int32 // consecutive failed dials
	refusing     atomic.Bool  // the last failed dial was refused, so it failed without delay
	failingSince atomic.Int64 // when the current series of failures began, in Unix nanoseconds, or 0
	ejectedUntil atomic.Int64 // other replicas are preferred until this time, in Unix nanoseconds

	conns     connPool  // idle plain HTTP/1.1 connections
	transport transport // used for HTTPS and h2c
}

// After a failed dial, a replica is temporarily ejected from load balancing. The ejection time
// grows exponentially between these bounds.
const (
	minEjection = time.Second
	maxEjection = 10 * time.Second
)

// setTasks replaces the pool's replicas. Unchanged replicas keep their state, and removed ones get
// no new requests.
func (p *pool) setTasks(tasks map[swarm.TaskID]string, now time.Time) {
	prev := p.current.Load()
	if prev == nil {
		prev = &replicaSet{changed: make(chan struct{})}
	} else if maps.Equal(prev.tasks, tasks) {
		return
	}
	var removed []*replica
	next := &replicaSet{tasks: tasks, changed: make(chan struct{}), emptySince: prev.emptySince, idling: prev.idling, wokenAt: prev.wokenAt}
	existing := map[swarm.TaskID]*replica{}
	for _, r := range prev.all {
		if tasks[r.task] == prev.tasks[r.task] {
			existing[r.task] = r
		} else {
			removed = append(removed, r)
		}
	}
	for _, task := range slices.Sorted(maps.Keys(tasks)) {
		r := existing[task]
		if r == nil {
			r = &replica{task: task, address: tasks[task], stickyID: opaqueID(string(task))}
			if scheme, address, ok := strings.Cut(r.address, "://"); ok {
				r.scheme, r.address = swarm.RouteScheme(scheme), address
			}
		}
		next.all = append(next.all, r)
	}
	if len(prev.all) > 0 || prev.emptySince.IsZero() {
		next.emptySince = now
	}
	p.current.Store(next)
	close(prev.changed)
	for _, r := range removed {
		r.removed.Store(true)
		r.conns.close()
		r.transport.close()
	}
}

func opaqueID(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:8])
}

// maxCandidates is the number of replicas compared for each request. Comparing more costs time for
// little gain.
const maxCandidates = 8

// acquire picks a healthy replica and increments its in-flight count. It skips the replicas that
// already refused this request. It prefers the replica with the fewest requests in flight and
// breaks ties round-robin. It returns nil if no replica is available.
func (p *pool) acquire(now int64, health *healthCheck, refused []*replica) *replica {
	for {
		if r := p.pick(now, health, refused); r == nil || r.acquire() {
			return r
		}
	}
}

// acquire increments the replica's in-flight count, unless it has been removed.
func (r *replica) acquire() bool {
	if r.inFlight.Add(1); r.removed.Load() {
		r.inFlight.Add(-1)
		return false
	}
	return true
}

// leastLoaded returns the available replica with the fewest requests in flight, or nil. The search
// starts at offset.
func leastLoaded(all []*replica, offset int, available func(*replica) bool) (best *replica) {
	compared, least := 0, int64(0)
	for i := range all {
		r := all[(offset+i)%len(all)]
		if !available(r) {
			continue
		}
		if inFlight := r.inFlight.Load(); best == nil || inFlight < least {
			best, least = r, inFlight
		}
		if compared++; compared == maxCandidates {
			break
		}
	}
	return best
}

func (p *pool) pick(now int64, health *healthCheck, refused []*replica) *replica {
	all := p.current.Load().all
	best := leastLoaded(all, int(p.cursor.Add(1)), func(r *replica) bool {
		return r.ejectedUntil.Load() <= now && health.isHealthy(r) && !slices.Contains(refused, r)
	})
	if best != nil {
		return best
	}
	for _, r := range all { // all are ejected, so try the one whose backoff ends first
		if health.isHealthy(r) && !slices.Contains(refused, r) && (best == nil || r.ejectedUntil.Load() < best.ejectedUntil.Load()) {
			best = r
		}
	}
	return best
}

// acquireSticky is like acquire for the replica named by a sticky session cookie. It returns nil if
// that replica is unavailable.
func (p *pool) acquireSticky(id string, now int64, health *healthCheck) *replica {
	for _, r := range p.current.Load().all {
		if r.stickyID == id && r.ejectedUntil.Load() <= now && health.isHealthy(r) && r.acquire() {
			return r
		}
	}
	return nil
}

// protocol returns the scheme that rt uses to connect to the replica.
func (r *replica) protocol(rt *route) swarm.RouteScheme { return cmp.Or(r.scheme, rt.protocol) }

// recordDialFailure ejects the replica, doubling the backoff on each consecutive failure.
func (r *replica) recordDialFailure(now time.Time) {
	dialFailures := r.dialFailures.Add(1)
	r.failingSince.CompareAndSwap(0, now.UnixNano())
	r.ejectedUntil.Store(now.Add(backoff.Delay(minEjection, maxEjection, int(dialFailures)-1)).UnixNano())
}

// recordSuccess resets the replica's backoff.
func (r *replica) recordSuccess() {
	if r.dialFailures.Load() != 0 {
		r.dialFailures.Store(0)
		r.failingSince.Store(0)
		r.ejectedUntil.Store(0)
	}
}
