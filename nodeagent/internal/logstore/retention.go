package logstore

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxAge          = 30 * 24 * time.Hour
	maxTombstoneAge = 3 * maxAge

	// The archive takes at most maxDiskPercent of its file system, and at most maxBytes.
	maxDiskPercent = 10
	maxBytes       = 4 << 30

	// It shrinks to keep this much free, which is more than image garbage collection wants. Logs
	// therefore never cause disk pressure.
	minFreePercent      = 20
	minFreeBytes        = 3 << 30
	minFreeInodePercent = 15

	// It keeps one part in floorDivisor of its limit, because logs may explain what fills the disk.
	floorDivisor = 16

	// minCharge is the least that a segment counts for. It bounds inodes and the memory for headers.
	minCharge = 32 << 10
)

// serviceKey identifies a service. Retention is fair among services.
type serviceKey struct {
	owner swarm.LogOwner
	id    swarm.ServiceID
}

// service holds the archived logs of a service.
type service struct {
	segments  []*segment // sorted by Last
	bytes     int64      // what they count for
	tombstone *segment   // nil if nothing was removed
}

// loadHeaders adds the segments that are on disk, and removes what cannot be read as one.
func (s *Store) loadHeaders() {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("failed to list archived logs", "err", err)
	}
	var segments []*segment
	for _, entry := range entries {
		path := filepath.Join(s.dir, entry.Name())
		switch {
		case strings.HasSuffix(path, partialSuffix):
			if info, err := entry.Info(); err == nil && info.ModTime().Before(s.opened) {
				os.Remove(path)
			}
		case strings.HasSuffix(path, segmentSuffix):
			seg, err := readSegment(path)
			if err == nil {
				segments = append(segments, seg)
				continue
			}
			if s.log.Warn("failed to read an archived log", "err", err); errors.Is(err, errDamaged) {
				os.Remove(path)
			}
		}
	}
	slices.SortFunc(segments, compareLast) // so that add appends
	for _, seg := range segments {
		s.add(seg)
	}
}

func compareLast(a, b *segment) int {
	return cmp.Or(a.Last.Compare(b.Last), cmp.Compare(a.path, b.path))
}

func (s *Store) add(seg *segment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := serviceKey{seg.Owner, seg.Service}
	if s.services[key] == nil {
		s.services[key] = new(service)
	}
	switch svc := s.services[key]; {
	case seg.Removed != "":
		svc.tombstone = seg
	case !s.paths[seg.path]:
		at, _ := slices.BinarySearchFunc(svc.segments, seg, compareLast)
		svc.segments, svc.bytes = slices.Insert(svc.segments, at, seg), svc.bytes+max(seg.size, minCharge)
		s.paths[seg.path] = true
	}
}

// budget returns how many bytes the archive may take, given that it takes used bytes now.
func budget(disk unix.Statfs_t, used int64) int64 {
	free := int64(disk.Bavail) * disk.Bsize
	size := free + int64(disk.Blocks-disk.Bfree)*disk.Bsize // as in df(1), without the blocks reserved for root
	limit := min(size/100*maxDiskPercent, maxBytes)
	room := used + free - max(size/100*minFreePercent, minFreeBytes)
	if disk.Ffree < disk.Files/100*minFreeInodePercent { // Files is 0 if inodes are unlimited
		room = 0
	}
	return min(limit, max(room, limit/floorDivisor))
}

// enforceRetention removes the segments that are too old or do not fit. If now is zero, none is too old.
func (s *Store) enforceRetention(now time.Time) {
	s.load()
	disk, err := s.statDisk()
	allowed := func(used int64) int64 {
		if err != nil {
			return maxBytes
		}
		return budget(disk, used)
	}
	paths, tombstones := s.evict(now, allowed)
	for _, path := range paths {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.log.Warn("failed to remove an archived log", "err", err)
		}
	}
	for _, tombstone := range tombstones {
		if err := tombstone.write(nil); err != nil {
			s.log.Warn("failed to record the removal of logs", "service", tombstone.Service, "err", err)
		}
	}
}

// evict drops expired segments, and then the oldest segment of the largest service until the rest
// fits. A service thus loses logs only while no other one has more. It returns the files to remove and
// the tombstones to write.
func (s *Store) evict(now time.Time, allowed func(used int64) int64) (paths []string, tombstones []segment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := make(map[*service]bool)
	drop := func(svc *service, reason swarm.LogGapReason) {
		seg := svc.segments[0]
		svc.segments[0] = nil
		svc.segments, svc.bytes = svc.segments[1:], svc.bytes-max(seg.size, minCharge)
		svc.tombstone = s.extendTombstone(svc.tombstone, seg, reason)
		delete(s.paths, seg.path)
		paths, changed[svc] = append(paths, seg.path), true
	}

	var used int64
	for key, svc := range s.services {
		if t := svc.tombstone; t != nil && len(svc.segments) == 0 && now.Sub(t.Last) > maxTombstoneAge {
			paths = append(paths, t.path)
			delete(s.services, key)
		}
		for len(svc.segments) > 0 && now.Sub(svc.segments[0].Last) > maxAge {
			drop(svc, swarm.LogExpired)
		}
		used += svc.bytes
	}
	for limit := allowed(used); used > limit; {
		largest := s.largestService()
		used -= max(largest.segments[0].size, minCharge)
		drop(largest, swarm.LogEvicted)
	}
	for svc := range changed {
		tombstones = append(tombstones, *svc.tombstone)
	}
	return paths, tombstones
}

// largestService returns the service that takes the most space, or of several the one with the oldest
// segment. The caller must hold mu.
func (s *Store) largestService() (largest *service) {
	for _, svc := range s.services {
		if len(svc.segments) == 0 {
			continue
		}
		if largest == nil || cmp.Or(cmp.Compare(largest.bytes, svc.bytes), compareLast(svc.segments[0], largest.segments[0])) < 0 {
			largest = svc
		}
	}
	return largest
}

// extendTombstone returns a tombstone that covers old, which may be nil, and a removed segment.
func (s *Store) extendTombstone(old, removed *segment, reason swarm.LogGapReason) *segment {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", removed.Owner, removed.Service))
	next := &segment{
		header: header{Origin: Origin{Service: removed.Service, Owner: removed.Owner}, First: removed.First, Last: removed.Last, Removed: reason},
		path:   filepath.Join(s.dir, fmt.Sprintf("removed-%x%s", sum[:12], segmentSuffix)),
	}
	if old != nil && old.First.Before(next.First) {
		next.First = old.First
	}
	if old != nil && old.Last.After(next.Last) {
		next.Last = old.Last
	}
	return next
}
