package server

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
)

// lostIndexWait bounds a blocking query for an index that the log has passed but the result never
// had. After a restore, such a client holds data that no longer exists. The query still waits a
// moment, because some clients never reset their index and would spin.
const lostIndexWait = time.Second

// read executes a read in its consistency mode.
func (s *Server) read(ctx context.Context, c *call) (kv.Response, error) {
	if c.Consistency == kv.Consistent {
		if err := s.confirm(ctx, c.term); err != nil {
			return kv.Response{}, err
		}
	}
	response, err := s.readNow(c)
	if err == nil && response.Index <= c.Index && c.Wait > 0 {
		response, err = s.block(ctx, c, response.Index)
	}
	if err != nil {
		return kv.Response{}, err
	}
	if c.Consistency == kv.Stale {
		_, known := s.store.Leader()
		contact := s.store.LastContact()
		if contact.IsZero() { // not since the daemon started
			contact = c.view.Now()
		}
		response.NoLeader, response.LastContact = !known, max(time.Since(contact), 0)
	}
	return response, s.throttleRead(ctx, c, response.Size())
}

func (s *Server) readNow(c *call) (kv.Response, error) {
	if err := c.authorize(s.store.View()); err != nil {
		return kv.Response{}, err
	}
	switch c.Method {
	case kv.Catalog, kv.Self:
		return s.catalog.read(c), nil
	case kv.Get, kv.List, kv.ListKeys, kv.ListSessions, kv.Txn:
		return c.view.Keyspace(c.stack).Read(c.Request), nil
	}
	return kv.Response{}, kv.Errorf(kv.Invalid, "the managers do not support this request: finish the upgrade with `gitswarm cluster upgrade`")
}

// block waits until the result's index is no longer the given one, or the request's wait time is over.
func (s *Server) block(ctx context.Context, c *call, index uint64) (kv.Response, error) {
	release, err := s.quotas.startWatch(c)
	if err != nil {
		return kv.Response{}, err
	}
	defer release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changed, stop := s.watch(ctx, c)
	defer stop()
	var termEnded <-chan struct{}
	if c.term != nil {
		termEnded = c.term.ended
	}
	wait := min(c.Wait, kv.MaxWait)
	if index < c.Index && c.Index <= c.view.Index() {
		wait = min(wait, lostIndexWait)
	}
	timeout := time.NewTimer(wait)
	defer timeout.Stop()

	for stack := c.stack; ; {
		// The first read covers a write that came before the watch.
		if response, err := s.readNow(c); err != nil || response.Index != index || c.stack != stack {
			return response, err
		}
		select {
		case <-changed:
		case <-timeout.C:
			if c.Consistency == kv.Consistent { // the leader may have been deposed while it waited
				if err := s.confirm(ctx, c.term); err != nil {
					return kv.Response{}, err
				}
			}
			return s.readNow(c)
		case <-termEnded:
			return kv.Response{}, errNotLeader
		case <-s.stopped:
			return kv.Response{}, errNotLeader
		case <-ctx.Done():
			return kv.Response{}, ctx.Err()
		}
	}
}

// watch returns a channel that receives a value after the result of a read may have changed.
func (s *Server) watch(ctx context.Context, c *call) (changed <-chan struct{}, stop func()) {
	if c.Method == kv.Catalog {
		return watchCatalog(ctx, s.store)
	}
	return s.store.WatchKV(c.stack, c.Scope())
}
