// Package state gives the parts of a manager shared access to the cluster: the Raft store, a cache of
// rendered stacks, the locks that order their writes, and the views derived from these. It makes no
// decisions, runs no control loop and sends no requests to agents.
package state

import (
	"context"
	"fmt"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/gitswarm/gitswarm/manager/allocator"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Cluster is one manager's access to the cluster state. It is safe for concurrent use.
type Cluster struct {
	Store  *store.Store
	Placer *placement.Placer

	// Allocating serializes the allocation of subnets, VNIs, addresses and ports. It must be held
	// from reading the current allocations until the new ones are committed.
	Allocating Mutex

	// Admitting is held while an admitted change is written.
	Admitting Mutex

	blobs    *blobs.Blobs
	contents *lru.Cache[swarm.Digest, *swarm.Stack]
}

// New returns a Cluster over an open store and its blobs. Subnets are allocated from pool.
func New(records *store.Store, content *blobs.Blobs, pool allocator.Pool) (*Cluster, error) {
	contents, err := lru.New[swarm.Digest, *swarm.Stack](contentCacheSize)
	if err != nil {
		return nil, fmt.Errorf("create stack cache: %w", err)
	}
	s := &Cluster{
		Store: records, Allocating: make(Mutex, 1), Admitting: make(Mutex, 1), blobs: content, contents: contents,
	}
	s.Placer = placement.New(placement.Config{
		Store: records, Pool: pool, Claims: s.claimsOf, Accepted: s.AcceptedStacks,
		Content: func(digest swarm.Digest) (*swarm.Stack, error) { return s.Content(context.Background(), digest) },
		ViewStack: func(view *store.View, name swarm.StackName) (reconciler.View, error) {
			stack, _, err := s.ViewStack(context.Background(), view, name)
			return stack, err
		},
	})
	return s, nil
}

// Propose commits a command to the Raft log.
func (s *Cluster) Propose(ctx context.Context, command store.Command) error {
	_, err := s.Store.Propose(ctx, command)
	return err
}
