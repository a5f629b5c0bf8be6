package logstore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
	"github.com/gitswarm/gitswarm/swarm"
)

// A rotated file is held open until it is archived, so that a burst of output survives although the
// shim deletes the file. Held files take disk space, so their number is limited.
const (
	maxHeldPerContainer = 16
	maxHeldPerNode      = 32
)

// container is a container whose shim has a log directory.
type container struct {
	dir string

	archiving sync.Mutex // held while one of its files is archived; taken before Store.mu

	// These are guarded by Store.mu.
	origin  Origin
	backlog []heldFile // oldest first
	taken   int        // the highest number that was added to backlog
}

type heldFile struct {
	*os.File
	number int
}

// Track adds the log that a shim writes to dir.
func (s *Store) Track(origin Origin, dir string) {
	c := &container{dir: dir, origin: origin}
	s.mu.Lock()
	s.containers[origin.Task] = c
	s.mu.Unlock()
	if origin.Capped {
		return
	}
	if err := s.rotations.watch(c); err != nil {
		s.log.Warn("a log is archived only once a minute", "task", origin.Task, "err", err)
	}
	s.holdRotated(c)
}

// Relabel updates the origin of a task's log, whose stack may have been renamed, or whose container
// an earlier release has created. It does not block.
func (s *Store) Relabel(task swarm.AssignedTask) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.containers[task.ID]; c != nil {
		c.origin.Service, c.origin.Revision = task.Service, cmp.Or(c.origin.Revision, task.Revision)
		c.origin.Owner = cmp.Or(task.LogOwner, c.origin.Owner)
	}
}

// Finish archives the rest of a log that no shim writes any longer. Its directory can then be
// removed. What cannot be archived is lost: a full disk must not keep containers from being removed.
func (s *Store) Finish(task swarm.TaskID) {
	s.mu.Lock()
	c := s.containers[task]
	s.mu.Unlock()
	if c == nil {
		return
	}
	s.flush(c)

	c.archiving.Lock()
	defer c.archiving.Unlock()
	files, err := tasklog.Files(c.dir)
	if err != nil {
		s.log.Warn("failed to archive a log", "task", task, "err", err)
	}
	for _, file := range files {
		if f, err := os.Open(file.Path); err == nil {
			if lost := s.archive(c, heldFile{f, file.Number}); lost != nil {
				s.add(lost) // it has no file, so queries report a gap
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.containers, task)
	c.release()
}

func (s *Store) tracked() []*container {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.containers))
}

// holdRotated adds the files that the shim has finished to the container's backlog.
func (s *Store) holdRotated(c *container) {
	files, _ := tasklog.Files(c.dir) // Finish reports a directory that cannot be read
	for _, file := range files[:max(len(files)-1, 0)] {
		f, err := os.Open(file.Path)
		if err == nil && !s.hold(c, heldFile{f, file.Number}) {
			f.Close()
		}
	}
}

func (s *Store) hold(c *container, file heldFile) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.origin.Capped || file.number <= c.taken || s.containers[c.origin.Task] != c {
		return false
	}
	held := 0
	for _, other := range s.containers {
		held += len(other.backlog)
	}
	// Each container may hold one file, however many the others hold.
	if len(c.backlog) >= maxHeldPerContainer || len(c.backlog) > 0 && held >= maxHeldPerNode {
		return false
	}
	c.backlog, c.taken = append(c.backlog, file), file.number
	s.poke()
	return true
}

// maxPause is about the CPU time that a file takes. On a busy node the work takes longer, and pausing
// for as long would only lose lines.
const maxPause = 100 * time.Millisecond

// archiveBacklog archives one file of each container. It pauses for as long as it works, so that
// containers cannot make the daemon use much more than half a core.
func (s *Store) archiveBacklog(ctx context.Context) {
	for _, c := range s.tracked() {
		if start := time.Now(); s.archiveNext(c) && sleep.For(ctx, min(time.Since(start), maxPause)) != nil {
			return
		}
	}
}

// flush archives the files that are in the container's backlog now. It also waits for the one that has
// left the backlog and is not yet a segment.
func (s *Store) flush(c *container) {
	c.archiving.Lock()
	s.mu.Lock()
	count := len(c.backlog)
	s.mu.Unlock()
	c.archiving.Unlock()
	for range count {
		s.archiveNext(c)
	}
}

// archiveNext archives the oldest file of the container's backlog, and reports whether there was one.
func (s *Store) archiveNext(c *container) bool {
	c.archiving.Lock()
	defer c.archiving.Unlock()
	s.mu.Lock()
	if len(c.backlog) == 0 {
		s.mu.Unlock()
		return false
	}
	file := c.backlog[0]
	c.backlog = c.backlog[1:]
	s.mu.Unlock()
	s.archive(c, file)
	return true
}

// archive compresses a file into a segment, unless that exists, and closes the file. It returns the
// segment if it could not be written.
func (s *Store) archive(c *container, file heldFile) (lost *segment) {
	defer s.poke()
	defer file.Close()
	seg, ok := s.describe(c, file)
	if _, err := os.Stat(seg.path); !ok || err == nil {
		return nil
	}
	if err := seg.write(file.File); err != nil {
		s.log.Warn("failed to archive a log", "task", seg.Task, "err", err)
		seg.size = 0
		return seg
	}
	s.add(seg)
	return nil
}

// describe returns the segment that a shim's file becomes, or false if the file has no lines.
func (s *Store) describe(c *container, file heldFile) (*segment, bool) {
	s.mu.Lock()
	seg := &segment{header: header{Origin: c.origin, Number: file.number}}
	s.mu.Unlock()
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", seg.Task, seg.Created.UnixNano()))
	seg.path = filepath.Join(s.dir, fmt.Sprintf("%s-%x-%010d%s", seg.Task.Hostname(), sum[:6], file.number, segmentSuffix))
	seg.First, seg.Last = timeRange(file.File)
	return seg, !seg.First.IsZero()
}

func (s *Store) releaseBacklog() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.containers {
		c.release()
	}
}

// release drops the backlog. The caller must hold Store.mu.
func (c *container) release() {
	for _, file := range c.backlog {
		file.Close()
	}
	c.backlog = nil
}
