package dispatcher

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// Follow reports whether every node that is up has applied the cluster state at the given Raft
// index. If so, the nodes' load balancers point to the tasks that were healthy at that index. The
// leader checks all nodes; a follower checks only the nodes connected to it.
func (d *Dispatcher) Follow(index uint64) bool {
	published, changed := d.publishedIndex()
	if published < index {
		return false
	}
	index = min(index, changed)
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.view == nil || d.view.Index() < index {
		return false
	}
	if d.term != nil {
		for node := range d.term.presence.nodes {
			if !d.hasApplied(node, index) {
				return false
			}
		}
		return true
	}
	for _, s := range d.sessions {
		if s.appliedIndex(d.view.Index()) < index {
			return false
		}
	}
	return true
}

// publishedIndex returns two Raft indexes: the last entry that the store has published to
// subscribers, and the last entry that changed something they watch. The entries in between, such
// as a new user token, affect no node and do not advance d.view.
func (d *Dispatcher) publishedIndex() (index, changed uint64) {
	changes := d.config.Store.Subscribe()
	defer changes.Close()
	touched, _ := changes.Take()
	return touched.Index, touched.Changed
}

// Reached blocks until Follow reports that every node has applied index.
func (d *Dispatcher) Reached(ctx context.Context, index uint64) error {
	for !d.Follow(index) {
		if err := sleep.For(ctx, reachedPollInterval); err != nil {
			return err
		}
	}
	return nil
}

// reachedPollInterval is how often Reached calls Follow.
const reachedPollInterval = 50 * time.Millisecond
