package store

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-memdb"
	"github.com/hashicorp/raft"
)

// machine is raft's state machine: it gives each entry to apply.
type machine struct {
	progress
	clock clock
	db    atomic.Pointer[memdb.MemDB]
	hub   hub
	read  readEntries
	latch *latch

	kvBytes atomic.Int64 // of key-value writes since the last compaction by size

	agreed   *mark  // optional: follows what is applied
	replayed uint64 // entries up to here are in the state already, and raft has yet to bring them; else 0
}

// Apply implements raft.FSM. An entry that this build does not understand
// stops the manager: from there on its state would differ from the others'.
func (m *machine) Apply(entry *raft.Log) any {
	if err := m.latch.error(); err != nil {
		return err
	}
	if entry.Index <= m.replayed {
		if entry.Index == m.replayed {
			m.replayed = 0
		}
		return nil
	}
	c, err := m.read.command(entry.Data)
	if err != nil {
		return m.latch.fail(fmt.Sprintf("apply log entry %d", entry.Index), err)
	}
	txn, touched, err := stage(m.db.Load(), entry.Index, c)
	m.hub.publish(entry.Index, touched, func() {
		txn.Commit()
		m.clock.reach(c.At)
		m.reach(entry.Index)
	})
	if m.agreed != nil {
		if err := m.agreed.set(entry.Index); err != nil {
			return m.latch.fail("record the applied index", err)
		}
	}
	if err != nil {
		return err
	}
	if c.WriteKV != nil {
		m.kvBytes.Add(int64(len(entry.Data)))
		return touched.kvResponses
	}
	return nil
}

// replayAgreed applies what this manager had applied before it ended. Raft brings that again
// once there is a leader; until then people see what the cluster was, though the managers
// have lost their quorum.
func (m *machine) replayAgreed(log *sealedLog) error {
	db := m.db.Load()
	before := newView(db).Index()
	if err := replay(db, log, min(log.agreed.index, log.last)); err != nil {
		return err
	}
	if now := newView(db).Index(); now > before {
		m.hold(db)
		m.replayed = now
	}
	return nil
}

// Snapshot implements raft.FSM.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	if err := m.latch.error(); err != nil {
		return nil, err
	}
	if m.replayed > 0 { // the snapshot would be taken for one of an earlier entry
		return nil, errors.New("the log is still being replayed")
	}
	return stateSnapshot{m.db.Load().Txn(false)}, nil
}

// Restore implements raft.FSM.
func (m *machine) Restore(from io.ReadCloser) error {
	defer from.Close()
	db, err := readState(from)
	if err != nil {
		return err
	}
	m.hold(db)
	m.replayed = 0 // raft goes on from here, and brings nothing of before
	return nil
}

// hold makes db the state.
func (m *machine) hold(db *memdb.MemDB) {
	view := newView(db)
	m.hub.publish(view.Index(), marks{everything: true}, func() {
		m.db.Store(db)
		m.clock.reach(view.Now())
		m.reach(view.Index())
	})
}

// readEntries are entries that this manager appends, with the commands that it
// read them as: raft brings a leader the same bytes back, and to read a large
// decision costs nearly as much as to apply it.
type readEntries struct {
	mu       sync.Mutex
	commands map[*byte]Command // by the entry's first byte, as it lies in memory
}

// keep remembers what an entry says until the returned function is called.
func (r *readEntries) keep(entry []byte, c Command) (forget func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.commands == nil {
		r.commands = make(map[*byte]Command)
	}
	r.commands[&entry[0]] = c
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.commands, &entry[0])
	}
}

// command is what an entry says.
func (r *readEntries) command(entry []byte) (Command, error) {
	if len(entry) > 0 {
		r.mu.Lock()
		c, known := r.commands[&entry[0]]
		r.mu.Unlock()
		if known {
			return c, nil
		}
	}
	return decodeEntry(entry)
}

// stateSnapshot is the state at one index, on its way to a file.
type stateSnapshot struct{ txn *memdb.Txn }

// Persist implements raft.FSMSnapshot.
func (s stateSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := writeState(sink, s.txn); err != nil {
		return err // raft cancels the sink
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (stateSnapshot) Release() {}
