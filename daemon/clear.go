package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
)

// ClearContainers removes the containers and networks of a node whose daemon is stopped. Volumes,
// images and cluster membership are kept, so the next daemon restarts the containers.
func ClearContainers(ctx context.Context, config Config) error {
	unlock, err := config.lock()
	if err != nil {
		return fmt.Errorf("remove containers: %w", err)
	}
	defer unlock()
	config.Log = slog.New(slog.DiscardHandler)
	if err := clearNode(ctx, config, false); err != nil {
		return fmt.Errorf("remove containers: %w", err)
	}
	return removeAll(config.RunDir)
}

// Clear is Leave for a node whose daemon is stopped. It also deletes images and caches, and the data
// directory unless it has volumes or backups. It returns the directories with data that it has kept.
func Clear(ctx context.Context, config Config) (kept []string, err error) {
	unlock, err := config.lock()
	if err != nil {
		return nil, fmt.Errorf("leave: %w", err)
	}
	defer unlock()
	config.Log = slog.New(slog.DiscardHandler)
	if err := clearNode(ctx, config, false); err != nil {
		return nil, fmt.Errorf("leave: %w", err)
	}
	if err := config.forget(); err != nil { // must come first: after a crash here, the daemon must not start as a cluster member
		return nil, fmt.Errorf("leave: %w", err)
	}
	kept, err = config.removeAllButData()
	return kept, errors.Join(err, removeAll(config.RunDir))
}

// removeAllButData deletes the data directory, except for the directories with volumes and backups.
func (c Config) removeAllButData() (kept []string, err error) {
	dirs := append(c.volumeDataDirs(), filepath.Join(c.DataDir, "anonymous")) // release 0.5.0 kept data in the last one
	if kept = slices.DeleteFunc(dirs, hasNoFiles); len(kept) == 0 {
		return nil, removeAll(c.DataDir)
	}
	entries, err := os.ReadDir(c.DataDir)
	for _, entry := range entries {
		if path := filepath.Join(c.DataDir, entry.Name()); !slices.Contains(kept, path) {
			err = errors.Join(err, removeAll(path))
		}
	}
	return kept, err
}

// hasNoFiles reports whether a path is certain to be missing or to contain only directories.
func hasNoFiles(dir string) bool {
	empty := true
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error { // it returns no error
		if errors.Is(err, fs.ErrNotExist) || err == nil && entry.IsDir() {
			return nil
		}
		empty = false
		return fs.SkipAll
	})
	return empty
}
