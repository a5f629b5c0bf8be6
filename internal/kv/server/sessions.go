package server

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	expiryInterval = 250 * time.Millisecond
	unusedInterval = time.Second // while the cluster does not use the store

	// ttlMultiplier is how many TTLs a session outlives its last renewal. Consul documents "up to
	// double", and Patroni relies on exactly that: it requests half of the TTL that it needs.
	ttlMultiplier = 2

	// containerGrace is how long a session without a TTL outlives its container. It is longer than a
	// daemon's restart, during which the node may be marked down.
	containerGrace = time.Minute

	// stallThreshold is the delay of the expiry loop beyond which the leader counts as stalled.
	stallThreshold = time.Second
)

// lifetime returns how long a session lasts without a sign of life; 0 means forever.
func lifetime(session *kv.Session) time.Duration {
	if session.TTL == 0 && session.NodeCheck {
		return containerGrace
	}
	return ttlMultiplier * session.TTL
}

// renew restarts a session's TTL. Renewals are not written to the log: a new leader starts every
// TTL afresh, which can only extend it.
func (s *Server) renew(ctx context.Context, c *call) (kv.Response, error) {
	if session := c.view.Keyspace(c.stack).Session(c.Session.ID); session != nil && !c.term.extend(session) {
		return kv.Response{}, errNotLeader // the client retries, and then learns whether the expiry was committed
	}
	// Without this, a deposed leader could acknowledge a renewal after its successor started the TTL.
	if err := s.confirm(ctx, c.term); err != nil {
		return kv.Response{}, err
	}
	session := s.store.View().Keyspace(c.stack).Session(c.Session.ID)
	if session == nil {
		return kv.Response{}, kv.Errorf(kv.NotFound, "Session id '%s' not found", c.Session.ID)
	}
	return kv.Response{Index: session.CreateIndex, Sessions: []*kv.Session{session}}, nil
}

// extend restarts a session's lifetime. It reports false if the session is already being expired.
func (t *term) extend(session *kv.Session) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if deadline, tracked := t.deadlines[session.ID]; tracked && deadline.IsZero() {
		return false
	}
	if lifetime(session) > 0 {
		t.deadlines[session.ID] = time.Now().Add(lifetime(session))
	}
	return true
}

// expireSessions destroys the sessions whose lifetime is over, while this manager is the leader. Its
// calls to currentTerm also end the blocking queries of a deposed leader.
func (s *Server) expireSessions(ctx context.Context) {
	for last, interval := time.Now(), expiryInterval; sleep.For(ctx, sleep.Aligned(interval)) == nil; {
		now := time.Now()
		stalled := now.Sub(last)
		if last = now; stalled < stallThreshold {
			stalled = 0
		}
		s.quotas.forgetRemoved(s.store.View()) // followers count stale reads
		if s.term.Load() == nil && len(s.store.View().Keyspaces()) == 0 {
			interval = unusedInterval
			continue
		}
		interval = expiryInterval
		if t, err := s.currentTerm(ctx); err == nil {
			s.expire(ctx, t, t.overdue(s.store, now, stalled))
		}
	}
}

// overdue returns the writes that destroy expired sessions, and stops accepting their renewals. The
// time for which the leader stalled does not count, because no client could renew during it.
func (t *term) overdue(st *store.Store, now time.Time, stalled time.Duration) (writes []kv.Write) {
	t.mu.Lock()
	defer t.mu.Unlock()
	view := st.View() // after locking, so that it has every session that extend has seen
	deadlines := make(map[string]time.Time, len(t.deadlines))
	for _, keyspace := range view.Keyspaces() {
		var expired []string
		for session := range keyspace.Sessions() {
			deadline, tracked := t.deadlines[session.ID]
			switch {
			case lifetime(session) == 0:
			case !tracked, session.TTL == 0 && containerRuns(view, session):
				deadlines[session.ID] = time.Now().Add(lifetime(session))
			case now.Before(deadline.Add(stalled)):
				deadlines[session.ID] = deadline.Add(stalled)
			default:
				deadlines[session.ID], expired = time.Time{}, append(expired, session.ID)
			}
		}
		if expired != nil {
			writes = append(writes, kv.Write{Stack: keyspace.Stack, Destroy: expired})
		}
	}
	t.deadlines = deadlines
	return writes
}

// containerRuns reports whether the container that created a session still runs.
func containerRuns(view *store.View, session *kv.Session) bool {
	task, known := view.Task(session.Task)
	node, _ := view.Node(task.Node)
	rebooted := session.Boot != "" && session.Boot != node.Description.Instance
	return known && task.Status.State.Live() && nodeIsUp(view, task.Node) && !rebooted
}

func nodeIsUp(view *store.View, id swarm.NodeID) bool {
	node, known := view.Node(id)
	return known && node.State != swarm.NodeDown
}

// expire commits the end of sessions. What fails is still overdue in the next round.
func (s *Server) expire(ctx context.Context, t *term, writes []kv.Write) {
	for batch := range slices.Chunk(writes, 16) {
		if _, err := s.store.WriteKV(ctx, t.number, batch); err != nil {
			return
		}
		for _, w := range batch {
			s.log.Info("key-value sessions expired", "stack", w.Stack, "sessions", len(w.Destroy))
			s.quotas.update(w.Stack, func(q *quota) { q.ExpiredSessions += uint64(len(w.Destroy)) })
		}
	}
}
