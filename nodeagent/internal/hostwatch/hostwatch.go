// Package hostwatch remembers which host directories had files, so that no container starts on one that
// has lost them, as when a disk is not mounted after a reboot. It never changes a host directory.
//
// The record is a file of the node. It needs no manager, and does not vanish with the disk.
package hostwatch

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxEntries bounds the record. The directories that were taken into use longest ago are forgotten.
const maxEntries = 2000

// Mount is a task's use of a host directory.
type Mount struct {
	Path string
	Task swarm.TaskID

	Claimed   bool  // the cluster has a record of the directory
	Abandoned int64 // see swarm.Startup.Claimed

	Output     bool // a job writes it, and another program may collect the files
	Database   bool // it is a database's data directory, which is never empty in normal use
	FirstStart bool // the container is filling it for the first time, and a user may still start over
	Incomplete bool // its first start was cut short, and the advice is to empty it
}

type entry struct {
	Filled   bool `json:"filled,omitempty"`   // it had files when a container last ran on it
	Written  bool `json:"written,omitempty"`  // it has had files at some time
	InUse    bool `json:"in_use,omitempty"`   // a container may have changed it since
	Database bool `json:"database,omitempty"` // see Mount

	Directory identity `json:"directory,omitzero"`
	Temporary identity `json:"temporary,omitzero"` // see sight

	Task      swarm.TaskID `json:"task,omitempty"` // that last began to use it
	Since     int64        `json:"since,omitempty"`
	Abandoned int64        `json:"abandoned,omitempty"`
}

// lost reports whether files are gone that no container is likely to have removed.
func (e entry) lost(now sight, m Mount) bool {
	switch {
	case !e.Filled || now.hasFiles:
		return false
	case now.temporary != e.Temporary:
		return false // the system has cleaned up
	case now.directory != e.Directory || e.Database:
		return true
	}
	return !e.InUse && !m.Output && !now.remote
}

// Record is safe for concurrent use.
type Record struct {
	file  string
	looks singleflight.Group
	walks singleflight.Group

	mu      sync.Mutex
	entries map[string]entry // by path; nil until it is loaded
	unsaved bool
}

// New returns the record that is stored in a file, which need not exist.
func New(file string) *Record { return &Record{file: file} }

// Lost reports whether a directory on which a container is about to start has lost its files. It reports
// false for one that cannot be read. The result is valid even if there is an error.
func (r *Record) Lost(ctx context.Context, m Mount) (lost bool, _ error) {
	now, ok := r.look(ctx, m.Path)
	if !ok {
		return false, nil
	}
	err := r.update(m, func(e *entry) {
		// A task's own observation counts before the managers have heard of it.
		if released := !m.Claimed && e.Task != m.Task; released {
			*e = entry{Abandoned: e.Abandoned}
		}
		if lost = e.lost(now, m); !lost && !now.hasFiles {
			e.Filled = false
		}
	})
	return lost, err
}

// IsEmpty reports whether a directory is missing or has no files. It reports false for one that cannot be read.
func (r *Record) IsEmpty(ctx context.Context, path string) bool {
	now, ok := r.look(ctx, path)
	return ok && !now.hasFiles
}

// Observe records the state of a directory on which a container is running, or has just ended. It reports
// whether the directory is known never to have had a file. That is also true of a path that is a file itself.
func (r *Record) Observe(ctx context.Context, m Mount, running bool) (empty bool, _ error) {
	now, ok := r.look(ctx, m.Path)
	if !ok || now.directory == (identity{}) {
		return false, nil
	}
	err := r.update(m, func(e *entry) {
		if e.InUse = true; e.lost(now, m) && !m.Incomplete { // it was unmounted or wiped beneath the container
			return
		}
		if e.Task != m.Task {
			e.Task, e.Since = m.Task, time.Now().Unix()
		}
		e.Directory, e.Temporary, e.InUse = now.directory, now.temporary, running
		e.Filled = now.hasFiles && !now.disposable && !m.Incomplete && (e.Filled || !m.FirstStart)
		e.Database = e.Filled && (e.Database || m.Database)
		e.Written = e.Written || now.hasFiles
		empty = !e.Written || now.isFile
	})
	return empty, err
}

// update changes the entry of a directory, after it has applied a new abandonment.
func (r *Record) update(m Mount, change func(*entry)) (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.entries == nil {
		if _, err = atomicfile.ReadJSON(r.file, &r.entries); err != nil {
			err = fmt.Errorf("read the record of host directories: %w", err)
		}
		if r.entries == nil {
			r.entries = make(map[string]entry)
		}
	}
	old := r.entries[m.Path]
	next := old
	if m.Abandoned > old.Abandoned {
		next = entry{Abandoned: m.Abandoned}
	}
	if change(&next); next == old && !r.unsaved {
		return err
	}
	if r.entries[m.Path] = next; len(r.entries) > maxEntries {
		delete(r.entries, slices.MinFunc(slices.Sorted(maps.Keys(r.entries)), func(a, b string) int {
			return int(r.entries[a].Since - r.entries[b].Since)
		}))
	}
	failed := atomicfile.WriteJSON(r.file, r.entries, atomicfile.Options{})
	if r.unsaved = failed != nil; r.unsaved {
		return fmt.Errorf("save the record of host directories: %w", failed)
	}
	return err
}
