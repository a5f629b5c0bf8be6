// Package leases is the leader's record of the leases that fence writers of volumes with automatic
// failover. A node kills such a container swarm.LeaseDuration after it sent its last successful
// lease request, so a leader that has granted nothing for that long knows that the container is gone.
//
// Grants are not written to the Raft log. Instead, a new leader assumes that every node was granted
// a lease at the start of its term. Only durations are compared, so clocks need not be in sync.
// The package does not decide which tasks get a lease, or when to fail over.
package leases

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// margin covers different clock rates, and a node that is slow to kill a container.
const margin = 2 * time.Second

var (
	// ErrNodeBack means that the node asked for a lease before its last one had expired.
	ErrNodeBack = errors.New("the node has reconnected")
	// ErrFenced means that a failover from the node is being committed.
	ErrFenced = errors.New("a failover from this node is in progress")

	errTermChanged = errors.New("the leader has changed")
)

// Log is this manager's Raft log.
type Log interface {
	// ConfirmTerm returns the term once a quorum has confirmed that this manager leads it, and the
	// state shows every committed entry.
	ConfirmTerm(context.Context) (uint64, error)
	// Flush returns once every pending proposal was applied, or this manager no longer leads.
	Flush()
}

// Table grants leases and fences nodes. The zero value needs only Log.
type Table struct {
	Log Log

	mu    sync.Mutex
	term  uint64
	since time.Time // when this manager was first seen to lead term
	nodes map[swarm.NodeID]*holder
}

// holder is the lease state of one node.
type holder struct {
	granted    time.Time
	waiting    map[*context.CancelCauseFunc]bool // fences that a new grant aborts
	committing int
}

// Observe notes that this manager leads a term. The earlier it is called, the shorter the first
// Fence of that term.
func (t *Table) Observe(term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if term > t.term {
		t.term, t.since = term, time.Now()
	}
}

// holderOf returns a node's state. The caller must hold t.mu.
func (t *Table) holderOf(node swarm.NodeID) *holder {
	if t.nodes == nil {
		t.nodes = make(map[swarm.NodeID]*holder)
	}
	if t.nodes[node] == nil {
		t.nodes[node] = &holder{waiting: make(map[*context.CancelCauseFunc]bool)}
	}
	return t.nodes[node]
}

// Grant records a lease for a node. If it succeeds, the state shows every earlier failover, and the
// caller may grant the lease to the tasks whose volumes are still on that node.
func (t *Table) Grant(ctx context.Context, node swarm.NodeID) error {
	t.mu.Lock()
	h := t.holderOf(node)
	fenced := h.committing > 0
	if !fenced {
		h.granted = time.Now()
		for abort := range h.waiting {
			(*abort)(ErrNodeBack)
		}
	}
	t.mu.Unlock()
	if fenced {
		return ErrFenced
	}
	term, err := t.Log.ConfirmTerm(ctx)
	t.Observe(term)
	return err
}

// MayHold reports whether a node can still hold a lease that was granted at least age ago.
func (t *Table) MayHold(node swarm.NodeID, age time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return age < swarm.LeaseDuration+margin && time.Since(t.expiry(t.holderOf(node))) < margin
}

// expiry returns when the last lease of a node ends. The caller must hold t.mu.
func (t *Table) expiry(h *holder) time.Time {
	if h.granted.After(t.since) {
		return h.granted.Add(swarm.LeaseDuration)
	}
	return t.since.Add(swarm.LeaseDuration)
}

// Fence waits until every lease of a node has expired, and then calls commit while the node cannot
// get another. lastWrite is the latest time at which a leased container there can have been running.
// commit must propose only in the given term, because the next leader may grant a lease.
func (t *Table) Fence(ctx context.Context, node swarm.NodeID, commit func(lastWrite time.Time, term uint64) error) error {
	term, err := t.Log.ConfirmTerm(ctx)
	if err != nil {
		return err
	}
	t.Observe(term)
	expiry, release, err := t.awaitExpiry(ctx, node)
	if err != nil {
		return err
	}
	defer release()
	if now, err := t.Log.ConfirmTerm(ctx); err != nil || now != term {
		return errors.Join(errTermChanged, err)
	}
	if err := commit(expiry, term); err != nil {
		t.Log.Flush() // a proposal that timed out may still be applied
		return err
	}
	return nil
}

// awaitExpiry waits for the end of a node's lease. The node gets no other until release is called.
func (t *Table) awaitExpiry(ctx context.Context, node swarm.NodeID) (expiry time.Time, release func(), err error) {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	t.mu.Lock()
	h := t.holderOf(node)
	h.waiting[&abort] = true
	expiry = t.expiry(h)
	t.mu.Unlock()

	_ = sleep.For(ctx, time.Until(expiry)+margin) // ctx is checked under the lock

	t.mu.Lock()
	defer t.mu.Unlock()
	delete(h.waiting, &abort)
	if ctx.Err() != nil {
		return expiry, nil, fmt.Errorf("wait for the node's lease to expire: %w", context.Cause(ctx))
	}
	h.committing++
	return expiry, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		h.committing--
	}, nil
}
