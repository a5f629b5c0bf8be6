// Package operator gives the control API, alerts and metrics access to every keyspace of a manager.
// It does not authorize: its callers do.
package operator

import (
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/kv/server"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Store is the key-value store of one manager, without rate limits.
type Store struct {
	kv.Backend
	state  *store.Store
	server *server.Server
}

// New returns a Store for a manager's state and the server that writes to it.
func New(state *store.Store, s *server.Server) Store { return Store{s.ForOperator(), state, s} }

// Keyspace returns this manager's copy of a keyspace.
func (s Store) Keyspace(stack swarm.StackName) *kv.Keyspace { return s.state.View().Keyspace(stack) }

// Usage describes each stack that has used the store, sorted by name.
func (s Store) Usage() []status.Keyspace {
	view, stats := s.state.View(), s.server.Stats()
	stacks := slices.Collect(maps.Keys(stats)) // a stack that only watches has no keyspace
	for _, keyspace := range view.Keyspaces() {
		stacks = append(stacks, keyspace.Stack)
	}
	slices.Sort(stacks)

	var all []status.Keyspace
	for _, stack := range slices.Compact(stacks) {
		keyspace, counted := view.Keyspace(stack), stats[stack]
		record, exists := view.Stack(stack)
		usage := status.Keyspace{
			Stack: string(stack), Deployed: exists && keyspace.Orphan.IsZero(), Preview: record.Preview != nil,
			Keys: keyspace.KeyCount(), Size: keyspace.Size(), Locks: keyspace.LockCount(), Sessions: keyspace.SessionCount(),
			Watches: counted.Watches, Writes: counted.Writes, Delayed: counted.Delayed, Rejected: counted.Rejected,
			ExpiredSessions: counted.ExpiredSessions, LastRejected: counted.LastRejected, LastReason: counted.LastReason,
			Limits: status.KeyspaceLimits(view.KVLimits()),
		}
		if !keyspace.Orphan.IsZero() {
			usage.Expires = keyspace.Orphan.Add(swarm.VolumeKept)
		}
		if usage.Deployed || usage.Keys > 0 {
			all = append(all, usage)
		}
	}
	return all
}
