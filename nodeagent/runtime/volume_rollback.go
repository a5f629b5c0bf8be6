package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// asideDir is the subdirectory of the volumes directory that holds the contents of deleted and
// replaced volumes. The name cannot collide with a stack name.
const asideDir = ".aside"

// asidePaths returns the path of a volume and the path of the named saved copy. Both are relative
// to the volumes directory.
func asidePaths(id swarm.VolumeID, name string) (volume, aside string, err error) {
	volume, err = volumeDir(id)
	if name == "" || strings.HasPrefix(name, ".") || strings.ContainsAny(name, "/\x00") {
		return "", "", contentError("invalid name %q for a saved copy of volume %s", name, id)
	}
	return volume, filepath.Join(asideDir, volume, name), err
}

// SetAside moves a volume's contents to a saved copy called name, leaving the volume empty. The
// volume must not be mounted by a live container. SetAside is idempotent.
func (v *volumeStore) SetAside(ctx context.Context, id swarm.VolumeID, name string) error {
	return v.modifyUnused(ctx, id, name, func(root *os.Root, volume, aside string) error {
		if _, err := root.Lstat(aside); err == nil {
			return nil // already done
		}
		if err := root.MkdirAll(filepath.Dir(aside), 0o700); err != nil {
			return err
		}
		err := root.Rename(volume, aside)
		if errors.Is(err, fs.ErrNotExist) { // the volume has not been created yet
			return root.Mkdir(aside, 0o711)
		}
		return err
	})
}

// PutBack replaces a volume's contents with the copy saved by SetAside. The volume must not be
// mounted by a live container. PutBack is idempotent.
func (v *volumeStore) PutBack(ctx context.Context, id swarm.VolumeID, name string) error {
	return v.modifyUnused(ctx, id, name, func(root *os.Root, volume, aside string) error {
		if _, err := root.Lstat(aside); errors.Is(err, fs.ErrNotExist) {
			return nil // already done
		}
		if err := root.RemoveAll(volume); err != nil {
			return err
		}
		if err := root.MkdirAll(filepath.Dir(volume), 0o711); err != nil {
			return err
		}
		return root.Rename(aside, volume)
	})
}

// modifyUnused runs a function on a volume's directory and syncs the result to disk. It fails if a
// live container mounts the volume.
func (v *volumeStore) modifyUnused(ctx context.Context, id swarm.VolumeID, name string, modify func(root *os.Root, volume, aside string) error) error {
	volume, aside, err := asidePaths(id, name)
	if err != nil {
		return err
	}
	if err := v.checkUnused(ctx, id); err != nil {
		return fmt.Errorf("swap contents of volume %s: %w", id, err)
	}
	root, err := os.OpenRoot(filepath.Join(v.config.Dir, "volumes"))
	if err != nil {
		return fmt.Errorf("open volumes: %w", err)
	}
	defer root.Close()
	if ctx.Err() != nil { // the caller gave up and may have requested the opposite operation since
		return ctx.Err()
	}
	if err := modify(root, volume, aside); err != nil {
		return fmt.Errorf("swap contents of volume %s: %w", id, err)
	}
	for _, dir := range []string{filepath.Dir(volume), filepath.Dir(aside), "."} { // each may have gained or lost an entry
		if err := syncDir(filepath.Join(root.Name(), dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
