package store

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/gitswarm/gitswarm/swarm"
)

// A Fork is a private copy of the state, for simulations. Its Store applies commands in memory, without
// Raft, and its clock moves only with SetNow. That Store supports View, Subscribe, Propose, Speaks and
// Now; it has no leader or members, and needs no Close.
type Fork struct {
	Store *Store

	servers []raft.Server // of the original, for Speaks
	mu      sync.Mutex    // serializes commands, as the Raft log does
}

// Fork copies the current state. It takes time in proportion to the state, and blocks no other use of
// the store.
func (s *Store) Fork() (*Fork, error) {
	// The tables are copied by encoding them, because Apply may append to a slice that earlier states
	// share. Tasks are immutable and can be many, so only their indexes are copied.
	source := s.machine.db.Load().Snapshot()
	txn := source.Txn(true)
	shared := tasksIn(txn)
	put(txn, tableTasks, *newTasks())
	txn.Commit()
	var encoded bytes.Buffer
	if err := writeState(&encoded, source.Txn(false)); err != nil {
		return nil, fmt.Errorf("fork state: %w", err)
	}
	db, err := readState(&encoded)
	if err != nil {
		return nil, fmt.Errorf("fork state: %w", err)
	}
	txn = db.Txn(true)
	put(txn, tableTasks, *shared.reindexed())
	txn.Commit()

	f := &Fork{servers: s.servers()}
	f.Store = &Store{node: s.node, machine: &machine{clock: clock{then: s.Now(), stopped: true}}, fork: f}
	f.Store.machine.hold(db)
	return f, nil
}

// SetNow moves the fork's clock forward.
func (f *Fork) SetNow(now time.Time) { f.Store.machine.clock.reach(now) }

func (f *Fork) apply(c Command) (uint64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.Store.understood(c); err != nil {
		return 0, err
	}
	m, index := f.Store.machine, f.Store.View().Index()+1
	txn, touched, err := stage(m.db.Load(), index, c)
	m.hub.publish(index, touched, txn.Commit)
	return index, err
}

// reindexed returns the same tasks in new trees. Unlike copy, it only reads t, so it is safe outside
// the state machine.
func (t *tasks) reindexed() *tasks {
	own := newTasks()
	for task := range t.all {
		own.byID.Load(task.ID, task)
	}
	t.byStack.Scan(func(m member) bool {
		own.byStack.Load(m)
		return true
	})
	t.byNode.Scan(func(node swarm.NodeID, list []*swarm.Task) bool {
		own.byNode.Load(node, slices.Clone(list))
		return true
	})
	return own
}
