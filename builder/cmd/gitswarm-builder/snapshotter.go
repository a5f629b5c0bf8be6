package main

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/plugins/snapshots/overlay"
	"github.com/containerd/errdefs"
)

// snapshotter is containerd's overlay snapshotter with reproducible modification times for
// directories. Without them, even a Dockerfile that only copies files gives a new digest each time.
type snapshotter struct {
	snapshots.Snapshotter
	latest time.Time
}

func newSnapshotter(ctx context.Context, dir string, latest time.Time) (snapshotter, error) {
	inner, err := overlay.NewSnapshotter(dir, overlay.WithUpperdirLabel, overlay.AsynchronousRemove)
	if err != nil {
		return snapshotter{}, err
	}
	// The database is opened on first use, and damage must show now.
	if _, err := inner.Stat(ctx, "absent"); !errdefs.IsNotFound(err) {
		return snapshotter{}, err
	}
	return snapshotter{inner, latest}, nil
}

func (s snapshotter) Cleanup(ctx context.Context) error {
	return s.Snapshotter.(snapshots.Cleaner).Cleanup(ctx)
}

func (s snapshotter) Commit(ctx context.Context, name, key string, opts ...snapshots.Opt) error {
	info, err := s.Stat(ctx, key)
	if err != nil {
		return err
	}
	if err := filepath.WalkDir(info.Labels["containerd.io/snapshot/overlay.upperdir"], s.clamp); err != nil {
		return err
	}
	return s.Snapshotter.Commit(ctx, name, key, opts...)
}

func (s snapshotter) clamp(path string, entry fs.DirEntry, err error) error {
	if err != nil || !entry.IsDir() {
		return err
	}
	info, err := entry.Info()
	if err != nil || !info.ModTime().After(s.latest) {
		return err
	}
	return os.Chtimes(path, s.latest, s.latest)
}
