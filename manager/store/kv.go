package store

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/swarm"
)

// WriteKV applies writes to the key-value store as one log entry, and returns a response for each.
// It works only while this manager leads the given term.
func (s *Store) WriteKV(ctx context.Context, term uint64, writes []kv.Write) ([]kv.Response, error) {
	entry, err := encodeEntry(Command{At: s.Now(), Term: term, WriteKV: &writeKV{Limits: s.View().KVLimits(), Writes: writes}})
	if err != nil {
		return nil, fmt.Errorf("write keys: %w", err)
	}
	c, err := decodeEntry(entry) // an entry that cannot be decoded would stop every manager
	if err != nil {
		return nil, fmt.Errorf("write keys: verify encoding: %w", err)
	}
	result := s.appendEntry(ctx, c, entry)
	return result.kv, result.err
}

// KVLimits returns the limits of the key-value store that are in effect for each stack.
func (v *View) KVLimits() swarm.KVLimits {
	cluster, _ := v.Cluster()
	return cluster.Settings.KV.WithDefaults()
}

// kvWatch is a blocking query that waits for a change.
type kvWatch struct {
	scope   kv.Scope
	changed chan struct{} // buffered
}

// WatchKV returns a channel that receives a value after a part of a keyspace may have changed. The
// caller must call stop.
func (s *Store) WatchKV(stack swarm.StackName, scope kv.Scope) (changed <-chan struct{}, stop func()) {
	h, w := &s.machine.hub, &kvWatch{scope, make(chan struct{}, 1)}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.kvWatches == nil {
		h.kvWatches = map[swarm.StackName]map[*kvWatch]bool{}
	}
	if h.kvWatches[stack] == nil {
		h.kvWatches[stack] = map[*kvWatch]bool{}
	}
	h.kvWatches[stack][w] = true
	return w.changed, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if delete(h.kvWatches[stack], w); len(h.kvWatches[stack]) == 0 {
			delete(h.kvWatches, stack)
		}
	}
}

// wakeKVWatches must be called with mu held.
func (h *hub) wakeKVWatches(m marks) {
	if m.everything {
		for stack := range h.kvWatches {
			m.wholeKeyspace(stack)
		}
	}
	for _, change := range m.kv {
		for w := range h.kvWatches[change.stack] {
			if slices.ContainsFunc(change.scopes, w.scope.Overlaps) {
				select {
				case w.changed <- struct{}{}:
				default:
				}
			}
		}
	}
}
