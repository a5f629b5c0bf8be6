package nodeagent

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// keeper is the agent's folder: "assignment" and "changes" (see record),
// "managers", "tasks/<id>", "blobs/<hex>". Nothing secret is ever in it.
type keeper struct {
	dir string
}

// kept is what the agent remembers of a task over its own restarts.
type kept struct {
	Task     swarm.AssignedTask      `cbor:"1,keyasint,omitempty"`
	Networks []swarm.AssignedNetwork `cbor:"2,keyasint,omitempty"`
	Status   swarm.TaskStatus        `cbor:"3,keyasint,omitempty"`
}

func (k *keeper) open() error {
	for _, dir := range []string{"tasks", "blobs"} {
		if err := os.MkdirAll(filepath.Join(k.dir, dir), 0o700); err != nil {
			return fmt.Errorf("create agent directory: %w", err)
		}
	}
	return nil
}

func (k *keeper) tasks() ([]kept, error) {
	entries, err := os.ReadDir(filepath.Join(k.dir, "tasks"))
	if err != nil {
		return nil, fmt.Errorf("list saved tasks: %w", err)
	}
	var (
		tasks []kept
		bad   []error
	)
	for _, entry := range entries {
		path := filepath.Join(k.dir, "tasks", entry.Name())
		data, err := os.ReadFile(path)
		var task kept
		if err == nil {
			err = codec.Decode(data, &task)
		}
		if err != nil || k.taskPath(task.Task.ID) != path {
			bad = append(bad, fmt.Errorf("read saved task %s: %w", entry.Name(), errors.Join(err, os.Remove(path))))
			continue
		}
		tasks = append(tasks, task)
	}
	return tasks, errors.Join(bad...)
}

// saveTask survives the agent's end, though perhaps not the machine's: then
// the container is gone too.
func (k *keeper) saveTask(task kept) error {
	data, err := codec.Encode(task)
	if err != nil {
		return err
	}
	return k.writeFile(k.taskPath(task.Task.ID), data)
}

func (k *keeper) dropTask(id swarm.TaskID) error {
	if err := os.Remove(k.taskPath(id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (k *keeper) taskPath(id swarm.TaskID) string {
	return filepath.Join(k.dir, "tasks", url.PathEscape(string(id)))
}

// blob reads kept content, if it is there and whole.
func (k *keeper) blob(digest swarm.Digest) ([]byte, bool) {
	name, plain := strings.CutPrefix(string(digest), "sha256:")
	if !plain {
		return nil, false
	}
	data, err := os.ReadFile(filepath.Join(k.dir, "blobs", filepath.Base(name)))
	return data, err == nil && codec.DigestBytes(data) == digest
}

func (k *keeper) saveBlob(digest swarm.Digest, data []byte) error {
	name, plain := strings.CutPrefix(string(digest), "sha256:")
	if !plain {
		return nil
	}
	return k.writeFile(filepath.Join(k.dir, "blobs", filepath.Base(name)), data)
}

// sweep removes content that is neither live nor new.
func (k *keeper) sweep(live map[swarm.Digest]bool, before time.Time) error {
	entries, err := os.ReadDir(filepath.Join(k.dir, "blobs"))
	if err != nil {
		return fmt.Errorf("list cached blobs: %w", err)
	}
	var bad []error
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil || live[swarm.Digest("sha256:"+entry.Name())] || info.ModTime().After(before) {
			continue
		}
		bad = append(bad, os.Remove(filepath.Join(k.dir, "blobs", entry.Name())))
	}
	return errors.Join(bad...)
}

// writeFile atomically replaces a file, without fsync. The temporary file stays out of the
// directories that tasks and sweep list.
func (k *keeper) writeFile(path string, data []byte) error {
	return atomicfile.Write(path, data, atomicfile.Options{TempDir: k.dir, NoSync: true})
}
