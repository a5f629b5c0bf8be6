// Package volumesync keeps standby copies of volumes up to date by sending changed blocks from one
// node to another. A copy is a plain directory tree, and an interrupted sync leaves it usable.
//
// The package does not connect nodes, freeze containers or decide when to sync. The reasons for its
// design are in DESIGN.md.
package volumesync

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/locker"

	"github.com/gitswarm/gitswarm/swarm"
)

// Subdirectories of a Store. Every other entry is the copy of a volume.
const (
	journalsDir = ".journals" // changes that were received but not yet applied
	indexesDir  = ".indexes"  // what other nodes' copies of this node's volumes contain
	scratchDir  = ".scratch"
)

// indexRetention is how long an unused index is kept. Without it, the next sync rereads the copy.
const indexRetention = 7 * 24 * time.Hour

// Errors that callers can react to. A full disk is reported as syscall.ENOSPC.
var (
	ErrNoCopy       = errors.New("no usable standby copy")
	ErrDisconnected = errors.New("lost the connection to the other node")
	errSuperseded   = errors.New("canceled by a newer operation on the same volume")
)

// Volumes is the node's storage for volumes. It must be on the same file system as the Store.
type Volumes interface {
	// VolumePath returns the directory that holds a volume's data and metadata. It may not exist.
	VolumePath(swarm.VolumeID) (string, error)
	// ReplaceVolume renames dir to the volume's path, after setting aside what is there.
	ReplaceVolume(ctx context.Context, id swarm.VolumeID, dir string) error
	// RetireCopy moves dir to where the contents of released volumes are retained. The modification time
	// of dir is that of its last sync.
	RetireCopy(id swarm.VolumeID, dir string) error
}

// A Store holds a node's standby copies. Its methods may be called concurrently. An operation that
// changes a copy cancels any earlier operation on it.
type Store struct {
	dir      string
	volumes  Volumes
	disk     disk
	journals locker.Locker // by directory: held while a journal is applied

	mu     sync.Mutex
	claims map[string]*claim // by directory of a copy or an index
}

// Open returns the Store in dir, and deletes the temporary files of an earlier process.
func Open(dir string, volumes Volumes) (*Store, error) {
	s := &Store{dir: dir, volumes: volumes, disk: realDisk, claims: make(map[string]*claim)}
	errs := []error{os.RemoveAll(filepath.Join(dir, scratchDir))}
	journals, _ := os.ReadDir(filepath.Join(dir, journalsDir)) // usually does not exist
	for _, journal := range journals {
		path := filepath.Join(dir, journalsDir, journal.Name())
		if _, err := os.Lstat(filepath.Join(path, commitFile)); errors.Is(err, os.ErrNotExist) {
			errs = append(errs, os.RemoveAll(path))
		}
	}
	return s, errors.Join(errs...)
}

// Progress counts the work of a running sync.
type Progress struct{ done, sent atomic.Int64 }

// Get returns the current counts.
func (p *Progress) Get() swarm.SyncProgress {
	return swarm.SyncProgress{Done: p.done.Load(), Sent: p.sent.Load()}
}

// fileName returns a single path element for an ID.
func fileName[ID ~string](id ID) string {
	name := url.PathEscape(string(id))
	if rest, ok := strings.CutPrefix(name, "."); ok {
		return "%2E" + rest
	}
	return name
}

func (s *Store) copyDir(id swarm.VolumeID) string { return filepath.Join(s.dir, fileName(id)) }

// treeDir returns the directory that becomes the volume when its copy is promoted.
func (s *Store) treeDir(id swarm.VolumeID) string { return filepath.Join(s.copyDir(id), "volume") }

func (s *Store) indexDir(id swarm.VolumeID, to swarm.NodeID) string {
	return filepath.Join(s.dir, indexesDir, fileName(id), fileName(to))
}

// tempDir creates a new directory in one of the Store's subdirectories.
func (s *Store) tempDir(parent string) (string, error) {
	if err := os.MkdirAll(filepath.Join(s.dir, parent), 0o700); err != nil {
		return "", err
	}
	return os.MkdirTemp(filepath.Join(s.dir, parent), "")
}

// A claim is the exclusive use of some directories by one operation.
type claim struct {
	cancel   context.CancelCauseFunc
	released chan struct{}
}

// claim cancels the operations that use the volumes' directories and waits for them to end. The
// returned context is canceled when a later operation needs one of the directories.
func (s *Store) claim(ctx context.Context, volumes []swarm.VolumeID, dirOf func(swarm.VolumeID) string) (context.Context, func(), error) {
	var dirs []string
	for _, id := range volumes {
		if _, err := s.volumes.VolumePath(id); err != nil {
			return nil, nil, err
		}
		if slices.Contains(dirs, dirOf(id)) {
			return nil, nil, fmt.Errorf("volume %s is listed twice", id.Shown())
		}
		dirs = append(dirs, dirOf(id))
	}
	ctx, cancel := context.WithCancelCause(ctx)
	mine := &claim{cancel: cancel, released: make(chan struct{})}
	for other := s.tryClaim(dirs, mine); other != nil; other = s.tryClaim(dirs, mine) {
		other.cancel(errSuperseded)
		select {
		case <-other.released:
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
	return ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, dir := range dirs {
			delete(s.claims, dir)
		}
		cancel(nil)
		close(mine.released)
	}, nil
}

// tryClaim returns a conflicting claim, or nil after registering the given one.
func (s *Store) tryClaim(dirs []string, mine *claim) *claim {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, dir := range dirs {
		if other := s.claims[dir]; other != nil {
			return other
		}
	}
	for _, dir := range dirs {
		s.claims[dir] = mine
	}
	return nil
}

// PruneIndexes deletes the indexes of volumes that no longer exist or are no longer synced.
func (s *Store) PruneIndexes(now time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, id := range volumesIn(filepath.Join(s.dir, indexesDir)) {
		parent := filepath.Join(s.dir, indexesDir, fileName(id))
		volume, _ := s.volumes.VolumePath(id) // an invalid ID has no volume
		nodes, _ := os.ReadDir(parent)        // retried by the next call
		for _, node := range nodes {
			dir := filepath.Join(parent, node.Name())
			if info, err := node.Info(); err == nil && s.claims[dir] == nil && (!exists(volume) || now.Sub(info.ModTime()) > indexRetention) {
				errs = append(errs, os.RemoveAll(dir))
			}
		}
		if len(s.claims) == 0 {
			_ = os.Remove(parent) // fails unless it is empty
		}
	}
	return errors.Join(errs...)
}

// volumesIn returns the IDs of the volumes that have an entry in dir.
func volumesIn(dir string) (volumes []swarm.VolumeID) {
	entries, _ := os.ReadDir(dir) // it is created by the first sync
	for _, e := range entries {
		if id, err := url.PathUnescape(e.Name()); err == nil && !strings.HasPrefix(e.Name(), ".") {
			volumes = append(volumes, swarm.VolumeID(id))
		}
	}
	return volumes
}

// exists reports whether path exists. It errs on the side of true.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, os.ErrNotExist)
}
