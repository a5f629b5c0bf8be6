package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/moby/buildkit/snapshot"
)

// volatileSnapshotter mounts writable overlays with the volatile option (Linux 5.10). Without it,
// the unmount after each step waits until the whole file system is synced.
type volatileSnapshotter struct{ snapshot.Snapshotter }

func (s volatileSnapshotter) Mounts(ctx context.Context, key string) (snapshot.Mountable, error) {
	mountable, err := s.Snapshotter.Mounts(ctx, key)
	if err != nil {
		return nil, err
	}
	return volatileMountable{mountable}, nil
}

type volatileMountable struct{ snapshot.Mountable }

func (v volatileMountable) Mount() ([]mount.Mount, func() error, error) {
	mounts, release, err := v.Mountable.Mount()
	mounts = slices.Clone(mounts)
	for i, m := range mounts {
		for j, option := range m.Options {
			if work, ok := strings.CutPrefix(option, "workdir="); ok {
				// The kernel leaves this marker to refuse a second mount, in case there was a crash
				// in between. The state's status file covers that.
				os.RemoveAll(filepath.Join(work, "work", "incompat"))
				// BuildKit drops a separate volatile option, because it does not handle the marker.
				mounts[i].Options = slices.Clone(m.Options)
				mounts[i].Options[j] += ",volatile"
			}
		}
	}
	return mounts, release, err
}
