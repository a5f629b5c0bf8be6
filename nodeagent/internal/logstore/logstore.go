// Package logstore keeps a node's container logs by service, for longer than the containers exist.
// It compresses the files that shims have finished, removes them by age and size, and searches them
// together with the files that shims still write.
//
// It keeps no index of their contents, and a container never waits for it. The reasons for its design
// are in nodeagent/runtime/DESIGN.md.
package logstore

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

// Origin describes the container that wrote a log. It is stored with the log, so it must contain
// nothing from the container's spec, which can have secrets.
type Origin struct {
	Task     swarm.TaskID    `json:"task,omitempty"`
	Created  time.Time       `json:"created,omitzero"` // a task gets a new container after a reboot
	Service  swarm.ServiceID `json:"service"`
	Slot     int             `json:"slot,omitempty"`
	Revision swarm.Revision  `json:"revision,omitempty"`
	Owner    swarm.LogOwner  `json:"owner"`

	// Capped is set if the shim's rotation limits the container's log, as max-size and max-file ask
	// for. Only the files that are left when the container is removed are archived then.
	Capped bool `json:"capped,omitempty"`
}

// Store is the log archive of a node. Its methods are safe for concurrent use.
type Store struct {
	dir       string
	log       *slog.Logger
	opened    time.Time
	sweep     time.Duration // sweepInterval, except in tests
	statDisk  func() (unix.Statfs_t, error)
	rotations *rotationWatcher
	wake      chan struct{} // there may be files to archive or to remove
	load      func()        // reads the headers of dir, once

	mu         sync.Mutex // never held during I/O on logs
	containers map[swarm.TaskID]*container
	services   map[serviceKey]*service
	paths      map[string]bool // of the segments in services
}

// Open returns the store in dir, which is created when the first log is archived. The caller must
// call Run.
func Open(dir string, log *slog.Logger) *Store {
	s := &Store{
		dir: dir, log: log, opened: time.Now(), sweep: sweepInterval, wake: make(chan struct{}, 1),
		containers: make(map[swarm.TaskID]*container), services: make(map[serviceKey]*service), paths: make(map[string]bool),
	}
	s.load = sync.OnceFunc(s.loadHeaders)
	s.statDisk = func() (fs unix.Statfs_t, err error) {
		if err := unix.Statfs(dir, &fs); err != nil {
			return fs, fmt.Errorf("stat file system of %s: %w", dir, err)
		}
		return fs, nil
	}
	var err error
	if s.rotations, err = newRotationWatcher(); err != nil {
		log.Warn("logs are archived only once a minute", "err", err)
	}
	return s
}

// sweepInterval is how often retention is enforced while no log rotates.
const sweepInterval = time.Minute

// Run archives rotated files and enforces retention until ctx is done.
func (s *Store) Run(ctx context.Context) {
	var watching sync.WaitGroup
	defer s.releaseBacklog()
	defer watching.Wait()
	defer s.rotations.close()
	watching.Go(func() { s.rotations.run(s.holdRotated) })

	sweep := time.NewTicker(s.sweep)
	defer sweep.Stop()
	var clock steadyClock
	for due := true; ; {
		if due {
			for _, c := range s.tracked() {
				s.holdRotated(c)
			}
		}
		s.enforceRetention(clock.observe(time.Now(), time.Since(s.opened)))
		s.archiveBacklog(ctx)
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
			due = false
		case <-sweep.C:
			due = true
		}
	}
}

func (s *Store) poke() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}
