package manager

import (
	"context"
	"path"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/filetree"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxMountedFile  = 256 << 20 // bytes; the leader holds one file at a time in memory
	maxMountedBytes = 4 << 30   // in all directories of a stack
)

// measureDirectory returns the bytes in a mounted directory. It asks only for the sizes of files near a change.
func (r *renderer) measureDirectory(ctx context.Context, c *candidate, dir swarm.File, limit int64) (int64, error) {
	tree, root := c.origin.Commit.Tree, compose.NewDirectoryScan(dir).Path
	// Counting costs much less than measuring, so it comes first.
	if err := tree.Walk(ctx, root, func(string, gitsync.Entry) error { return nil }); err != nil {
		return 0, err
	}
	builder := filetree.Builder{Limit: limit, Measure: func(name string) (int64, error) {
		entry, err := tree.Stat(path.Join(root, name))
		if err == nil && entry.Size > maxMountedFile {
			err = gitsync.ErrTooLarge
		}
		if err != nil {
			return 0, &mountedFileError{path.Join(root, name), err}
		}
		return entry.Size, nil
	}}
	_, err := r.buildDirectory(ctx, c, dir, &builder, func(string, string) {})
	return builder.Size, err
}
