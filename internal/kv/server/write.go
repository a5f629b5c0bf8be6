package server

import (
	"context"
	"errors"
	"runtime"
	"time"
	"uuid"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/manager/store"
)

// A batch is closed once it has this many writes or bytes.
const (
	maxBatchWrites = 256
	maxBatchBytes  = 256 << 10
)

// A batch of fewer than lingerBelow writes waits for more, for half as long as the last commit took
// and at most maxLinger. In a larger one, the fixed cost of an entry no longer dominates.
const (
	lingerBelow = 32
	maxLinger   = 2 * time.Millisecond
)

// pendingWrite is a write that waits for its batch.
type pendingWrite struct {
	write    kv.Write
	done     chan struct{} // closed when response and err are set
	response kv.Response
	err      error
}

// write commits a request that changes a keyspace.
func (s *Server) write(ctx context.Context, c *call) (kv.Response, error) {
	w := kv.Write{Stack: c.stack, Operator: c.operator}
	switch c.Method {
	case kv.CreateSession:
		session := c.Session
		session.ID, session.Task, session.Node = uuid.NewV4().String(), c.task.ID, nodeName(c.view, c.node)
		w.Create = &session
	case kv.DestroySession:
		if c.view.Keyspace(c.stack).Session(c.Session.ID) == nil {
			return kv.Response{}, s.confirm(ctx, c.term)
		}
		w.Destroy = []string{c.Session.ID}
	default:
		w.Ops = c.Ops
	}
	if w.Destroy == nil { // giving up locks is never delayed; the sessions were counted when they were created
		if err := s.throttleWrite(ctx, c); err != nil {
			return kv.Response{}, err
		}
	}

	pending := &pendingWrite{write: w, done: make(chan struct{})}
	select {
	case s.writes <- pending:
	case <-s.stopped:
		return kv.Response{}, errNotLeader
	case <-ctx.Done():
		return kv.Response{}, ctx.Err()
	}
	select {
	case <-pending.done:
	case <-ctx.Done():
		return kv.Response{}, errors.Join(ctx.Err(), errUncertain)
	}
	s.quotas.countWrite(c.stack, pending.response)
	return pending.response, pending.err
}

var errUncertain = &kv.Error{Code: kv.Uncertain, Message: "leadership lost while committing: the write may or may not have been applied"}

// commitWrites turns the writes that arrive while one log entry is being committed into the next
// entry. With only one entry in flight, the commands of a rollout never queue behind more than that.
func (s *Server) commitWrites(ctx context.Context) {
	var returning int
	var linger time.Duration
	for ctx.Err() == nil {
		batch := nextBatch(ctx, s.writes, returning, linger)
		if len(batch) == 0 {
			return
		}
		began := time.Now()
		s.commit(ctx, batch)
		returning, linger = len(batch), min(time.Since(began)/2, maxLinger)
	}
}

// nextBatch returns the writes of the next entry, or none once ctx is done. The clients of the last
// entry, whose number is returning, often write again at once. A small batch waits up to linger for
// them, or the two groups would take turns and each wait for the other's commit.
func nextBatch(ctx context.Context, writes <-chan *pendingWrite, returning int, linger time.Duration) []*pendingWrite {
	var b batch
	b.fill(writes)
	timeout := time.NewTimer(linger)
	defer timeout.Stop()
	for want := min(len(b.writes)+returning, lingerBelow); len(b.writes) < max(want, 1) && !b.full(); {
		select {
		case next := <-writes:
			b.add(next)
		case <-timeout.C:
			want = 0
		case <-ctx.Done():
			return b.writes
		}
	}
	runtime.Gosched() // lets the requests that arrived with the last one join the batch
	b.fill(writes)
	return b.writes
}

// batch collects the writes of one log entry.
type batch struct {
	writes []*pendingWrite
	size   int
}

func (b *batch) full() bool { return len(b.writes) >= maxBatchWrites || b.size >= maxBatchBytes }

func (b *batch) add(w *pendingWrite) {
	b.writes, b.size = append(b.writes, w), b.size+sizeOf(w.write.Ops)
}

// fill adds the writes that are waiting.
func (b *batch) fill(writes <-chan *pendingWrite) {
	for !b.full() {
		select {
		case next := <-writes:
			b.add(next)
		default:
			return
		}
	}
}

func (s *Server) commit(ctx context.Context, batch []*pendingWrite) {
	writes := make([]kv.Write, len(batch))
	for i, pending := range batch {
		writes[i] = pending.write
	}
	var responses []kv.Response
	t, err := s.currentTerm(ctx)
	if err == nil {
		responses, err = s.store.WriteKV(ctx, t.number, writes)
		err = writeError(err)
	}
	for i, pending := range batch {
		if pending.err = err; err == nil {
			pending.response = responses[i]
		}
		close(pending.done)
	}
}

// writeError converts the store's error. Only what certainly had no effect may be retried.
func writeError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, store.ErrUncertain):
		return errUncertain
	case errors.Is(err, store.ErrNotLeader), errors.Is(err, store.ErrStale):
		return errNotLeader
	case errors.Is(err, store.ErrLevel):
		return kv.Errorf(kv.Unavailable, "the key-value store needs a newer version on all managers: run `gitswarm cluster upgrade`")
	}
	return errUncertain
}

func sizeOf(ops []kv.Op) (size int) {
	for _, op := range ops {
		size += len(op.Key) + len(op.Value)
	}
	return size
}
