package server

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/util/tokenbucket"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// A request counts as one write per operation, per writeUnit bytes, and per scanUnit keys that an
	// operation on a prefix visits.
	writeUnit = 4 << 10
	scanUnit  = 1000

	// Large responses are limited to readBytesPerWrite times the write rate. Small ones are free, so
	// that no load keeps a stack from watching its locks.
	readBytesPerWrite = 400 << 10
	freeReadSize      = 16 << 10

	burst    = 5 * time.Second // how much of the rate a stack that was idle can use immediately
	maxDelay = 2 * time.Second // a request that would have to wait longer is rejected

	// releaseInterval aligns the ends of delays, so that delayed writes share a log entry and an fsync.
	releaseInterval = 100 * time.Millisecond
)

// Stats counts how a stack has used the store on this manager since the daemon started.
type Stats struct {
	Watches         int    // blocking queries that are waiting now
	Writes          uint64 // requests that were written to the log
	Delayed         uint64 // requests that the rate limit delayed
	Rejected        uint64 // requests that exceeded a limit
	ExpiredSessions uint64

	LastRejected time.Time
	LastReason   string // the message of that rejection
}

// Stats returns the counters of each stack that has used the store.
func (s *Server) Stats() map[swarm.StackName]Stats {
	s.quotas.mu.Lock()
	defer s.quotas.mu.Unlock()
	all := make(map[swarm.StackName]Stats, len(s.quotas.stacks))
	for stack, q := range s.quotas.stacks {
		all[stack] = q.Stats
	}
	return all
}

// quotas tracks what each stack uses. Writes count against the keyspace, and reads and watches
// against the caller, so a stack that may only read cannot exhaust the owner's limits.
type quotas struct {
	mu     sync.Mutex
	stacks map[swarm.StackName]*quota
}

type quota struct {
	Stats
	writes, reads tokenbucket.Bucket
}

func (q *quota) reject(err *kv.Error) error {
	q.Rejected++
	q.LastRejected, q.LastReason = time.Now(), err.Message
	return err
}

func (qs *quotas) update(stack swarm.StackName, do func(*quota)) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if qs.stacks[stack] == nil {
		if qs.stacks == nil {
			qs.stacks = map[swarm.StackName]*quota{}
		}
		qs.stacks[stack] = new(quota)
	}
	do(qs.stacks[stack])
}

func (qs *quotas) forgetRemoved(view *store.View) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	maps.DeleteFunc(qs.stacks, func(stack swarm.StackName, q *quota) bool {
		_, exists := view.Stack(stack)
		return !exists && q.Watches == 0
	})
}

func (qs *quotas) countWrite(stack swarm.StackName, response kv.Response) {
	qs.update(stack, func(q *quota) {
		q.Writes++
		if at := slices.IndexFunc(response.Failed, func(e *kv.Error) bool { return e.Code == kv.TooLarge || e.Code == kv.Throttled }); at >= 0 {
			_ = q.reject(response.Failed[at]) // the caller gets it in the response
		}
	})
}

// startWatch counts a blocking query until release is called.
func (qs *quotas) startWatch(c *call) (release func(), err error) {
	if c.operator {
		return func() {}, nil
	}
	stack, limit := c.task.Service.Stack(), c.view.KVLimits().Watches
	qs.update(stack, func(q *quota) {
		if q.Watches >= limit {
			err = q.reject(kv.Errorf(kv.Throttled,
				"stack %s has reached its limit of %d watches: watch a prefix instead of single keys, or raise it with `gitswarm cluster set --kv-watches`", stack, limit))
			return
		}
		q.Watches++
	})
	return func() { qs.update(stack, func(q *quota) { q.Watches-- }) }, err
}

// throttleWrite delays a write until its keyspace's rate limit allows it. What a transaction reads is
// charged in advance, because its response cannot be rejected after the commit.
func (s *Server) throttleWrite(ctx context.Context, c *call) error {
	visited, read := c.view.Keyspace(c.stack).Estimate(c.Ops)
	if err := s.throttleRead(ctx, c, read); err != nil {
		return err
	}
	cost := max(len(c.Ops), 1) + sizeOf(c.Ops)/writeUnit + visited/scanUnit
	return s.throttle(ctx, c, c.stack, float64(cost), func(q *quota) *tokenbucket.Bucket { return &q.writes }, "writes")
}

// throttleRead delays a large response until the caller's rate limit allows it.
func (s *Server) throttleRead(ctx context.Context, c *call, size int64) error {
	if size <= freeReadSize {
		return nil
	}
	return s.throttle(ctx, c, c.task.Service.Stack(), float64(size)/readBytesPerWrite, func(q *quota) *tokenbucket.Bucket { return &q.reads }, "reads")
}

func (s *Server) throttle(ctx context.Context, c *call, stack swarm.StackName, cost float64, limiter func(*quota) *tokenbucket.Bucket, action string) (err error) {
	if c.operator {
		return nil
	}
	rate := c.view.KVLimits().WriteRate
	var delay time.Duration
	s.quotas.update(stack, func(q *quota) {
		bucket, now := limiter(q), time.Now()
		if delay = bucket.Used(now) - burst; delay > maxDelay {
			err = q.reject(kv.Errorf(kv.Throttled,
				"rate limit exceeded: stack %s %s too much; retry later, or raise the limit with `gitswarm cluster set --kv-write-rate` (now %d per second)", stack, action, rate))
			return
		}
		*bucket = bucket.Take(now, time.Duration(cost/float64(rate)*float64(time.Second))) // a request of any cost gets through
		if delay > 0 {
			q.Delayed++
		}
	})
	if err != nil || delay <= 0 {
		return err
	}
	return sleep.For(ctx, time.Until(time.Now().Add(delay+releaseInterval-1).Truncate(releaseInterval)))
}
