package server

import (
	"context"
	"errors"
	"runtime"

	"github.com/google/uuid"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/manager/store"
)

// A batch is closed once it has this many writes or bytes.
const (
	maxBatchWrites = 256
	maxBatchBytes  = 256 << 10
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
		session.ID, session.Task, session.Node = uuid.NewString(), c.task.ID, nodeName(c.view, c.node)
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
	for {
		select {
		case first := <-s.writes:
			runtime.Gosched() // lets the requests that arrived with this one join its batch
			s.commit(ctx, s.fillBatch(first))
		case <-ctx.Done():
			return
		}
	}
}

func (s *Server) fillBatch(first *pendingWrite) []*pendingWrite {
	batch := []*pendingWrite{first}
	for size := sizeOf(first.write.Ops); len(batch) < maxBatchWrites && size < maxBatchBytes; {
		select {
		case next := <-s.writes:
			batch, size = append(batch, next), size+sizeOf(next.write.Ops)
		default:
			return batch
		}
	}
	return batch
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
		return kv.Errorf(kv.Unavailable, "the key-value store needs a newer version on all managers: run `gitswarm upgrade`")
	}
	return errUncertain
}

func sizeOf(ops []kv.Op) (size int) {
	for _, op := range ops {
		size += len(op.Key) + len(op.Value)
	}
	return size
}
