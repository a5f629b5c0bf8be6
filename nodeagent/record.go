package nodeagent

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
)

// record is the assignment on disk: whole in the file "assignment", and the
// deltas since then in "changes", each behind its length. So a change costs the
// same on a node that runs much; what a crash cut short ends the changes.
type record struct {
	dir   string
	whole int // bytes; 0: all has to be written before changes can be
	since int // bytes of changes
}

// leastChanges is how many bytes of changes there may always be.
const leastChanges = 64 << 10

func (r *record) wholePath() string   { return filepath.Join(r.dir, "assignment") }
func (r *record) changesPath() string { return filepath.Join(r.dir, "changes") }

// read returns the last assignment; the zero Held if there is none, or if it is
// damaged: an older one could begin again what has ended since.
func (r *record) read() (wire.Held, error) {
	held, err := r.readWhole()
	if err != nil || held.Index == 0 {
		return wire.Held{}, err
	}
	changes, err := os.ReadFile(r.changesPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // builds before had none
		return wire.Held{}, fmt.Errorf("read saved assignment: %w", err)
	}
	for len(changes) > 0 {
		length, n := binary.Uvarint(changes)
		if n <= 0 || length > uint64(len(changes)-n) {
			break // nobody was told that it is on disk
		}
		var delta wire.Delta
		err := codec.Decode(changes[n:n+int(length)], &delta)
		if err == nil && delta.Base >= held.Index { // else it is from before the whole one was written
			held, err = wire.Apply(held, delta)
		}
		if err != nil {
			return wire.Held{}, fmt.Errorf("read changes to the saved assignment: %w", err)
		}
		changes = changes[n+int(length):]
	}
	return held, nil
}

func (r *record) readWhole() (held wire.Held, err error) {
	data, err := os.ReadFile(r.wholePath())
	if errors.Is(err, fs.ErrNotExist) {
		return held, nil
	}
	if err == nil {
		err = codec.Decode(data, &held)
	}
	if err == nil && wire.Sum(held.Assignment) != held.Hash {
		err = errors.New("hash mismatch")
	}
	if err != nil {
		return held, fmt.Errorf("read saved assignment: %w", err)
	}
	return held, nil
}

// write is durable when it returns. Since holds the deltas that led to held from
// what was written last.
func (r *record) write(held wire.Held, since []wire.Delta) error {
	if r.whole == 0 || r.since > max(r.whole, leastChanges) {
		return r.writeWhole(held)
	}
	var data []byte
	for i := range since {
		if since[i].Full {
			return r.writeWhole(held)
		}
		delta, err := codec.Encode(since[i])
		if err != nil {
			return err
		}
		data = append(binary.AppendUvarint(data, uint64(len(delta))), delta...)
	}
	whole := r.whole
	r.whole = 0 // what follows a change that was cut short would not be read
	if err := r.append(data); err != nil {
		return err
	}
	r.whole, r.since = whole, r.since+len(data)
	return nil
}

func (r *record) append(data []byte) error {
	file, err := os.OpenFile(r.changesPath(), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	if _, err = file.Write(data); err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// writeWhole leaves no changes: their file is there, and its name on the disk.
func (r *record) writeWhole(held wire.Held) error {
	r.whole, r.since = 0, 0
	data, err := codec.Encode(held)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteFile(r.wholePath(), data); err != nil {
		return err
	}
	if err := atomicfile.WriteFile(r.changesPath(), nil); err != nil {
		return err
	}
	r.whole = len(data)
	return nil
}

// saveGap is the least time between two writes of the assignment.
const saveGap = 200 * time.Millisecond

// saves knows which assignment is on disk, and what has changed since.
type saves struct {
	record record // keepAssignment's own
	dirty  chan struct{}

	mu    sync.Mutex
	saved uint64
	since []wire.Delta
}

// add notes a delta that the agent has taken.
func (s *saves) add(delta wire.Delta) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delta.Full {
		s.since = nil
	}
	s.since = append(s.since, delta)
	poke(s.dirty)
}

func (s *saves) take() []wire.Delta {
	s.mu.Lock()
	defer s.mu.Unlock()
	since := s.since
	s.since = nil
	return since
}

// reached reports whether the assignment of index, or a later one, is on disk.
func (s *saves) reached(index uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.saved >= index
}

func (s *saves) reach(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saved = index
}

// keepAssignment writes the assignment when it changes, and wakes the workers
// that wait for it to be on disk.
func (a *Agent) keepAssignment(ctx context.Context) error {
	defer a.leaveWhole()
	failing := false // a full disk fails every retry, and logging each one would fill it further
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.saves.dirty:
		}

		a.mu.Lock()
		held, since := a.held, a.saves.take()
		a.mu.Unlock()
		if err := a.saves.record.write(held, since); err != nil {
			if !failing {
				a.log.Error("failed to save assignment; retrying", "index", held.Index, "err", err)
			}
			failing = true
			poke(a.saves.dirty)
		} else {
			if failing {
				a.log.Info("saved assignment after earlier failures", "index", held.Index)
			}
			failing = false
			a.saves.reach(held.Index)
			a.wakeReleased()
		}
		if err := sleep.For(ctx, saveGap); err != nil {
			return err
		}
	}
}

// leaveWhole writes all at the agent's end if there are changes: another build of
// the daemon may follow, and earlier ones know of no changes.
func (a *Agent) leaveWhole() {
	if a.saves.record.since == 0 {
		return
	}
	a.mu.Lock()
	held := a.held
	a.mu.Unlock()
	if err := a.saves.record.writeWhole(held); err != nil {
		a.log.Error("failed to save the full assignment", "index", held.Index, "err", err)
	}
}

// wakeReleased wakes the workers of tasks that the assignment does not name.
func (a *Agent) wakeReleased() {
	for _, w := range a.everyone() {
		w.mu.Lock()
		if w.known && w.want == nil {
			poke(w.wake)
		}
		w.mu.Unlock()
	}
}
