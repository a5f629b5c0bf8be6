package router

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/gitswarm/gitswarm/swarm"
)

// During a rollout, each request goes to the new or the old version at random, regardless of its
// content, its client and the replicas' load. A failure that does not depend on the version then
// hits the new one with a known probability. The reconciler's significance test relies on that, so
// only these random choices are counted: not sticky sessions, and not retries.

// trafficSplit divides a pool's replicas by version. It is immutable.
type trafficSplit struct {
	swarm.TrafficSplit
	newer, older []*replica
	counter      *trafficCounter
}

// trafficCounter is shared by all pools of a service for the duration of an analysis.
type trafficCounter struct {
	mu     sync.Mutex
	report swarm.TrafficReport // only Traffic changes
}

// sample is the part that a request plays in an analysis.
type sample struct {
	split     *trafficSplit // set from the random choice until the outcome is counted
	share     uint64        // probability of the new version, in units of 1/swarm.ShareScale
	isNew     bool
	attempted bool
}

// updateSplits applies the traffic splits of t to the pools, which must be up to date.
func (s *Server) updateSplits(t *Table) {
	counters := map[swarm.ServiceID]*trafficCounter{}
	for _, target := range t.Targets {
		p := s.poolFor(target.key())
		if target.Split == nil {
			p.split.Store(nil)
			continue
		}
		c := cmp.Or(counters[target.Service], s.traffic[target.Service])
		if c == nil || c.report.Analysis != target.Split.Analysis {
			c = &trafficCounter{report: swarm.TrafficReport{Service: target.Service, Analysis: target.Split.Analysis, Counter: rand.Uint64()}}
		}
		counters[target.Service] = c
		split := &trafficSplit{TrafficSplit: *target.Split, counter: c}
		for _, r := range p.current.Load().all {
			if _, isNew := slices.BinarySearch(split.New, r.task); isNew {
				split.newer = append(split.newer, r)
			} else {
				split.older = append(split.older, r)
			}
		}
		p.split.Store(split)
	}
	s.traffic = counters
}

// trafficReports returns the counts of all current analyses.
func (s *Server) trafficReports() (reports []swarm.TrafficReport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.traffic {
		c.mu.Lock()
		reports = append(reports, c.report)
		c.mu.Unlock()
	}
	slices.SortFunc(reports, func(a, b swarm.TrafficReport) int { return cmp.Compare(a.Service, b.Service) })
	return reports
}

// acquireBalanced picks a replica for a request that is not pinned to one, and increments its
// in-flight count. It returns nil if no replica is available.
func (x *exchange) acquireBalanced(now int64, refused []*replica) *replica {
	p := x.route.pool
	if split := p.split.Load(); split != nil {
		if r := x.acquireByVersion(split, now, refused); r != nil {
			return r
		}
	}
	return p.acquire(now, x.route.health, refused)
}

// acquireByVersion chooses a version at random, and then its least loaded replica. A retry goes to
// the old version. It returns nil unless both versions are available.
func (x *exchange) acquireByVersion(split *trafficSplit, now int64, refused []*replica) *replica {
	available := func(r *replica) bool {
		// A refused connection costs the client nothing, and ejection would hide the evidence.
		inRotation := r.ejectedUntil.Load() <= now || split.Checked && r.refusing.Load()
		return inRotation && x.route.health.isHealthy(r) && !slices.Contains(refused, r)
	}
	offset := int(rand.Int32() >> 1)
	newer, r := leastLoaded(split.newer, offset, available), leastLoaded(split.older, offset, available)
	if newer == nil || r == nil {
		return nil
	}
	share := split.share()
	isNew := !x.sample.attempted && rand.Uint64N(swarm.ShareScale) < share
	if isNew {
		r = newer
	}
	if !r.acquire() {
		return nil
	}
	if !x.sample.attempted {
		x.sample = sample{split: split, share: share, isNew: isNew}
		x.sample.update(func(_ *swarm.Traffic, own *swarm.RequestCounts) { own.Unanswered++ })
	}
	return r
}

// share returns the probability that a request goes to the new version.
func (s *trafficSplit) share() uint64 {
	if s.Weight > 0 {
		return swarm.ShareScale * uint64(s.Weight) / 100
	}
	return swarm.ShareScale * uint64(len(s.newer)) / uint64(len(s.newer)+len(s.older))
}

// countAttempt records the result of sending the request to x.replica. It sees the upstream's own
// response, before a retry, a middleware or an error page can replace it.
func (x *exchange) countAttempt(resp *response, err error) {
	s := x.sample
	x.sample = sample{attempted: true}
	if errors.Is(err, errDialFailed) {
		x.replica.refusing.Store(errors.Is(err, syscall.ECONNREFUSED))
	}
	switch {
	case s.split == nil:
		if split := x.route.pool.split.Load(); split != nil && !s.attempted {
			sample{split: split}.update(func(all *swarm.Traffic, _ *swarm.RequestCounts) { all.Skipped++ })
		}
	case err != nil:
		if x.isReplicaFault(err, s.split.Checked) {
			s.count(true)
		}
	case resp.Status != http.StatusOK || !strings.HasPrefix(x.Fields.Get("Content-Type"), "application/grpc"):
		s.count(resp.Status >= 500)
	case resp.Fields.Get("Grpc-Status") != "": // a trailers-only response
		s.count(isGRPCServerFault(resp.Fields.Get("Grpc-Status")))
	default:
		resp.source = &grpcSample{resp.source, s}
	}
}

// isReplicaFault reports whether err was caused by the replica, rather than by the client, the
// network or the rollout itself. checked is true if the replica has passed a health check.
func (x *exchange) isReplicaFault(err error, checked bool) bool {
	var lost *connLostError
	switch {
	case x.replica.removed.Load(), errors.As(err, &lost) && lost.unprocessed:
		return false
	case errors.Is(err, errDialFailed):
		return checked && errors.Is(err, syscall.ECONNREFUSED)
	}
	return x.errorResponse(err).Status >= 500
}

// count records the outcome of a sampled request.
func (s sample) count(failed bool) {
	s.update(func(all *swarm.Traffic, own *swarm.RequestCounts) {
		own.Unanswered--
		own.Requests++
		if failed {
			own.Failed++
			all.Expected += s.share
		}
	})
}

// update calls change with the service's counts and those of the sample's version.
func (s sample) update(change func(all *swarm.Traffic, own *swarm.RequestCounts)) {
	c := s.split.counter
	c.mu.Lock()
	defer c.mu.Unlock()
	own := &c.report.Traffic.Old
	if s.isNew {
		own = &c.report.Traffic.New
	}
	change(&c.report.Traffic, own)
}

// grpcSample counts a gRPC call when it ends, because its status is in the trailer.
type grpcSample struct {
	responseSource
	sample sample
}

func (g *grpcSample) finish(complete bool) {
	if complete {
		trailer := g.trailer()
		g.sample.count(isGRPCServerFault(trailer.Get("Grpc-Status")))
	}
	g.responseSource.finish(complete)
}

// isGRPCServerFault reports whether a gRPC status code maps to HTTP 5xx in google/rpc/code.proto:
// UNKNOWN, DEADLINE_EXCEEDED, UNIMPLEMENTED, INTERNAL, UNAVAILABLE or DATA_LOSS.
func isGRPCServerFault(code string) bool {
	return slices.Contains([]string{"2", "4", "12", "13", "14", "15"}, code)
}
