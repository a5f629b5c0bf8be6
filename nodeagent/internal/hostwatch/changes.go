package hostwatch

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// maxChangeEntries bounds the search for changes. A database changes its top directory whenever it starts.
const maxChangeEntries = 1000

// LastChange returns the latest change time among the uppermost entries of a tree, in Unix nanoseconds. Unlike
// a modification time, no program can set it. The result is 0 for a missing path, and false if it cannot be read.
func (r *Record) LastChange(ctx context.Context, path string) (int64, bool) {
	return inTime(ctx, &r.walks, path, lastChange)
}

// Outdated reports whether a directory has files, and lacks a change that another node has seen in its own. A copy
// that was made after the change is newer than it. It reports false if the directory cannot be read.
func (r *Record) Outdated(ctx context.Context, path string, change int64) bool {
	if now, ok := r.look(ctx, path); !ok || !now.hasFiles || now.remote {
		return false
	}
	last, ok := r.LastChange(ctx, path)
	return ok && last < change
}

// lastChange goes breadth-first. If a new entry pushes a changed one beyond the bound, its directory counts instead.
func lastChange(root string) (last int64, _ error) {
	paths := []string{root}
	for i := 0; i < len(paths); i++ {
		var stat unix.Stat_t
		err := unix.Lstat(paths[i], &stat)
		if i == 0 {
			err = unix.Stat(root, &stat)
		}
		if room := maxChangeEntries - len(paths); err == nil && room > 0 && stat.Mode&unix.S_IFMT == unix.S_IFDIR {
			paths, err = appendEntries(paths, paths[i], room)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
		last = max(last, stat.Ctim.Nano())
	}
	return last, nil
}

func appendEntries(paths []string, path string, limit int) ([]string, error) {
	dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return paths, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(limit)
	for _, name := range names {
		paths = append(paths, filepath.Join(path, name))
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return paths, err
}
