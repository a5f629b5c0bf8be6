package volumesync

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// Cloning takes time for each extent, and writing to a file while it has a clone splits its extents.
// So a busy database eventually becomes quicker to read from the page cache than to clone.
const (
	maxClones      = 1000
	bytesPerExtent = 80 << 10 // can be read and hashed in the time it takes to clone one extent
	freeExtents    = 2000     // take so little time that they are always cloned
)

var errCannotClone = errors.New("cannot clone file")

// sendFrozen captures the volumes while their containers are frozen, and sends the changes after
// the pause. The capture never waits for the network.
func (s *sender) sendFrozen(ctx context.Context) error {
	spool, err := os.CreateTemp(s.scratch, "spool-")
	if err != nil {
		return err
	}
	defer spool.Close()
	// Cloning writes dirty pages back. The second flush covers what was written during the first.
	for i := 0; i < 2 && s.result.Snapshot; i++ {
		if err := s.store.flush(); err != nil {
			return err
		}
	}
	s.result.Pause, err = s.WhileFrozen(ctx, func(ctx context.Context) error { return s.capture(ctx, spool) })
	if err != nil {
		return err
	}
	if s.result.Snapshot {
		return withLowPriority(func() error { return s.pass(ctx, &s.peer.out, background, s.openClone) })
	}
	if _, err := spool.Seek(0, io.SeekStart); err != nil {
		return err
	}
	_, err = bufio.NewReaderSize(spool, maxWriteSize).WriteTo(struct{ io.Writer }{s.peer.out.Writer})
	return err
}

// capture clones the files that have changed. If that is not possible, it writes their changes to
// spool and clears Snapshot in the result.
func (s *sender) capture(ctx context.Context, spool *os.File) error {
	s.result.Taken = s.Now()
	if err := s.scan(ctx); err != nil {
		return err
	}
	if s.result.Snapshot {
		if err := s.visitChanged(ctx, s.clone); !errors.Is(err, errCannotClone) {
			return err
		}
		s.result.Snapshot = false // for example, a disk is mounted inside the volume
	}
	out := bufio.NewWriterSize(spool, maxWriteSize)
	if err := s.pass(ctx, &recordWriter{Writer: out}, urgent, (*sourceVolume).openUnchanged); err != nil {
		return err
	}
	return out.Flush()
}

// visitChanged visits the files that the next pass will read.
func (s *sender) visitChanged(ctx context.Context, visit func(*sourceVolume, *entry) error) error {
	for _, v := range s.volumes {
		err := compare(ctx, v.index.entries, v.scanned, func(m match) error {
			if !m.mustRead() {
				return nil
			}
			return visit(v, m.now)
		})
		if err != nil {
			return fmt.Errorf("volume %s: %w", v.id.Shown(), err)
		}
	}
	return nil
}

// cloningIsCheap reports whether the changed files take less time to clone than to read.
func (s *sender) cloningIsCheap(ctx context.Context) bool {
	var files, extents, bytes int64
	err := s.visitChanged(ctx, func(v *sourceVolume, e *entry) error {
		if files++; files > maxClones {
			return errCannotClone
		}
		file, _, err := v.open(e)
		if file != nil {
			// XFS reserves space for copy-on-write, which counts as allocated but is never read.
			extents, bytes = extents+s.store.disk.extents(file), bytes+min(e.size, e.onDisk)
			file.Close()
		}
		return err
	})
	return err == nil && extents <= max(freeExtents, bytes/bytesPerExtent) // the next pass reports an error
}

func (s *sender) clonePath(e *entry) string {
	return filepath.Join(s.scratch, fmt.Sprintf("clone-%x-%x", e.id.inode, e.id.class))
}

func (s *sender) clone(v *sourceVolume, e *entry) error {
	from, err := v.openUnchanged(e)
	if err != nil {
		return fmt.Errorf("%.200s: %w", e.path, err)
	}
	defer from.Close()
	return s.cloneTo(s.clonePath(e), from)
}

func (s *sender) cloneTo(path string, from *os.File) error {
	to, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if s.store.disk.clone(to, from) != nil {
		err = errCannotClone
	}
	return cmp.Or(err, to.Close())
}

func (s *sender) openClone(_ *sourceVolume, e *entry) (*os.File, error) {
	return os.Open(s.clonePath(e))
}

// canClone reports whether the file system supports reflinks.
func (s *sender) canClone() bool {
	from, err := os.CreateTemp(s.scratch, "probe-")
	if err != nil {
		return false
	}
	defer from.Close()
	_, err = from.Write([]byte{0})
	return err == nil && s.cloneTo(from.Name()+"-clone", from) == nil
}
