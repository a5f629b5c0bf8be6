package gitsync

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// seedStore gives a source that is derived from a watched one, such as a preview's, the objects of that
// one. Its first fetch then transfers only what differs, instead of every file.
func (s *Syncer) seedStore(source swarm.Source) {
	if parent, found := (submoduleAccess{syncer: s, source: source}).watched(); found && parent.source.ID != source.ID {
		_ = s.store(source).seed(s.store(parent.source)) // otherwise everything is fetched
	}
}

// seed fills an empty store with hard links to the packs of another, which never change. It does nothing
// while either store is syncing, because that may wait for a server.
func (s *store) seed(from *store) error {
	if from.readable.Load() == nil || !s.mu.TryLock() {
		return nil
	}
	defer s.mu.Unlock()
	if err := s.open(); err != nil || !s.head.IsZero() || !from.mu.TryLock() {
		return err
	}
	defer from.mu.Unlock()
	if err := from.open(); err != nil || from.full() {
		return err
	}
	generation := s.generation + 1
	packs, err := filepath.Glob(filepath.Join(from.folder(from.generation), "pack-*"))
	err = errors.Join(err, os.MkdirAll(s.folder(generation), 0o700))
	for _, pack := range packs {
		err = errors.Join(err, os.Link(pack, filepath.Join(s.folder(generation), filepath.Base(pack))))
	}
	if err == nil {
		err = atomicfile.WriteFile(filepath.Join(s.dir, "head"), fmt.Appendf(nil, "%d %s\n", generation, from.head))
	}
	if err != nil {
		return err
	}
	s.generation, s.head, s.fetches, s.objects = generation, from.head, from.fetches, s.openFolder(generation)
	s.readable.Store(s.objects)
	return nil
}
