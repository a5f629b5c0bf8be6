package runtime

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gitswarm/gitswarm/swarm"
)

// When a project that `gitswarm up` ran starts to follow git, its data directories become volumes.
// Each volume inherits the directory's files like those of a container's own layer; see inherit.go.

// workTreeFile lists the directories of a working tree that a container can write: a JSON object from
// mount targets to host paths without symlinks.
const workTreeFile = "worktree"

// recordWorkTree writes a container's workTreeFile. The sources of its mounts must exist.
func (v *volumeStore) recordWorkTree(b *blueprint) error {
	dirs := map[string]string{}
	for _, m := range b.Spec.Mounts {
		if !m.WorkTree || m.ReadOnly {
			continue
		}
		resolved, err := filepath.EvalSymlinks(m.Source)
		if err != nil {
			return environmentError("resolve %s: %w", m.Source, err)
		}
		if info, err := os.Stat(resolved); err == nil && info.IsDir() {
			dirs[m.Target] = resolved
		}
	}
	if len(dirs) == 0 {
		return nil
	}
	data, err := json.Marshal(dirs)
	if err == nil {
		err = writeRecord(filepath.Join(v.dir(b.id), workTreeFile), data)
	}
	if err != nil {
		return environmentError("record the mounts of the working tree: %w", err)
	}
	return nil
}

// workTreeDir returns the directory of a working tree that a container had at target, or "".
func (v *volumeStore) workTreeDir(id swarm.TaskID, target string) (string, error) {
	var dirs map[string]string
	data, err := os.ReadFile(filepath.Join(v.dir(containerID(id)), workTreeFile))
	if err == nil {
		err = json.Unmarshal(data, &dirs)
	}
	dir, resolved := dirs[filepath.Clean(target)], ""
	if dir != "" {
		resolved, err = filepath.EvalSymlinks(dir)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", nil
	case err != nil:
		return "", fmt.Errorf("find the directory that %s had at %s: %w", id, target, err)
	case resolved != dir: // a container that mounts its parent can do that, to have any path copied
		return "", fmt.Errorf("%s has been replaced by a symlink to %s; restore the directory, or remove the link", dir, resolved)
	}
	return dir, nil
}
