// Package hostmounts records which host paths the services of a `gitswarm up` project mount. The manager
// writes the record, and the node reads it when those directories become volumes. It is a file rather than
// cluster state, because the paths mean something only on this host. The package copies no data.
package hostmounts

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// Record describes one stack.
type Record struct {
	Mounts []Mount `json:"mounts"`
	Seeds  []Seed  `json:"seeds,omitempty"`

	Dir      string            `json:"dir,omitempty"`      // of the project
	Partial  bool              `json:"partial,omitempty"`  // `up` left services out, so Mounts lacks theirs
	DataDirs []string          `json:"dataDirs,omitempty"` // directories that are volumes even under `up`
	Volumes  map[string]string `json:"volumes,omitempty"`  // by name, the directories that new volumes start with
}

// Mount is a service's bind mount of the working tree.
type Mount struct {
	Service  string `json:"service"`
	Target   string `json:"target"`
	Source   string `json:"source"`
	ReadOnly bool   `json:"readOnly,omitempty"`
	Former   bool   `json:"former,omitempty"` // only the revision before the last `up` has it
}

// Seed is a volume, or a directory in it, that is given a host directory. That happens only once, so
// a volume that is deleted later starts empty.
type Seed struct {
	Volume  string `json:"volume"` // as in swarm.Mount.Source
	Subpath string `json:"subpath"`
	Source  string `json:"source"`           // the host directory
	Former  bool   `json:"former,omitempty"` // as in the Mount that it replaces
}

// Of returns the record for an `up` that replaces the running stack with the next. Either may be nil.
func Of(running, next *swarm.Stack) (r Record) {
	for i, stack := range []*swarm.Stack{next, running} {
		if stack == nil {
			continue
		}
		for _, service := range stack.Services {
			for _, m := range service.Task.Mounts {
				if _, known := r.Find(service.Name, m.Target); m.WorkTree && !known {
					r.Mounts = append(r.Mounts, Mount{Service: service.Name, Target: m.Target, Source: m.Source, ReadOnly: m.ReadOnly, Former: i > 0})
				}
			}
		}
	}
	return r
}

// Find returns what a service mounts at target.
func (r Record) Find(service, target string) (Mount, bool) {
	at := slices.IndexFunc(r.Mounts, func(m Mount) bool { return m.Service == service && m.Target == target })
	if at < 0 {
		return Mount{}, false
	}
	return r.Mounts[at], true
}

// VolumeFor returns the volume mount that the node makes of a service's mount of the working tree, because the
// directory has been copied into that volume.
func (r Record) VolumeFor(service string, m swarm.Mount) (swarm.Mount, bool) {
	bind, _ := r.Find(service, m.Target)
	for _, seed := range r.Seeds {
		below, err := filepath.Rel(seed.Source, m.Source)
		if !m.WorkTree || err != nil || !filepath.IsLocal(below) || seed.Former != bind.Former {
			continue
		}
		volume := swarm.Mount{Kind: swarm.MountVolume, Source: seed.Volume, Target: m.Target, ReadOnly: m.ReadOnly}
		if sub := filepath.Join(seed.Subpath, below); sub != "." {
			volume.Subpath, volume.MakeSubpath = sub, true
		}
		return volume, true
	}
	return swarm.Mount{}, false
}

// Path returns the file of a stack's record, given the daemon's data directory.
func Path(dataDir string, stack swarm.StackName) string {
	return filepath.Join(dataDir, "work-trees", string(stack)+".json")
}

// Read returns the zero Record if there is no file.
func Read(path string) (r Record, err error) {
	if _, err := atomicfile.ReadJSON(path, &r); err != nil {
		return r, fmt.Errorf("read the mounts of the working tree: %w", err)
	}
	return r, nil
}

// updating serializes the updates of the manager and the node, which run in one process.
var updating sync.Mutex

// Update changes a record and returns the result. It writes the file only if the record differs.
func Update(path string, change func(*Record)) (Record, error) {
	updating.Lock()
	defer updating.Unlock()
	r, err := Read(path)
	if err != nil {
		return r, err
	}
	before, errBefore := json.Marshal(r)
	change(&r)
	after, errAfter := json.Marshal(r)
	if err := errors.Join(errBefore, errAfter); err != nil || bytes.Equal(before, after) {
		return r, err
	}
	return r, r.Write(path)
}

// Write replaces the file. A record without directories removes it.
func (r Record) Write(path string) error {
	if len(r.Mounts) == 0 && len(r.DataDirs) == 0 && !r.Partial {
		return os.RemoveAll(path)
	}
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = atomicfile.WriteJSON(path, r, atomicfile.Options{})
	}
	if err != nil {
		return fmt.Errorf("record the mounts of the working tree: %w", err)
	}
	return nil
}
