package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/copytree"
	"github.com/gitswarm/gitswarm/swarm"
)

// The staged copy of a restore is a volume under an ID of its own, swarm.Restore.StagedVolume.

// switchPaths are the absolute paths of the directories that take part in a switch.
type switchPaths struct{ volume, staged, aside string }

// SwitchToStaged makes the staged copy of a restore the volume, and sets the volume's previous
// contents aside under the restore's ID. Neither may be mounted by a live container. It is
// idempotent.
//
// If a stamp is given, the copy gets it first, and the two directories are exchanged atomically.
// The stamp then tells which of them is the volume, whenever the node crashes. Without a stamp, the
// cluster does not use this node's directory until the switch is complete.
func (v *volumeStore) SwitchToStaged(ctx context.Context, id swarm.VolumeID, restore string, stamp swarm.VolumeStamp) error {
	return v.switchTo(ctx, id, restore, string(swarm.Restore{Volume: id, ID: restore}.StagedVolume()), stamp)
}

// SwitchToAside is like SwitchToStaged, with a copy that was set aside as the staged copy.
func (v *volumeStore) SwitchToAside(ctx context.Context, id swarm.VolumeID, restore, from string, stamp swarm.VolumeStamp) error {
	_, aside, err := asidePaths(id, from)
	if err != nil {
		return err
	}
	if isSeed(from) {
		return fmt.Errorf("%s is a seed, which may be masked, and cannot replace the data of volume %s", from, id.Shown())
	}
	return v.switchTo(ctx, id, restore, aside, stamp)
}

func (v *volumeStore) switchTo(ctx context.Context, id swarm.VolumeID, restore, staged string, stamp swarm.VolumeStamp) error {
	return v.modifyStaged(ctx, id, restore, staged, func(p switchPaths) error {
		if err := v.checkUnused(ctx, id); err != nil {
			return err
		}
		if hostdir.IsVolume(id) {
			return v.switchHostDirectory(ctx, id, p, stamp)
		}
		if v.hasStamp(id, stamp) {
			return renameIfExists(p.staged, p.aside)
		}
		if !pathExists(filepath.Join(p.staged, dataDir)) {
			if stamp.UID == "" && pathExists(p.volume) {
				return nil // already done
			}
			return errors.New("the restored copy is missing from the node's disk")
		}
		if err := sealStaged(p.staged, id, stamp); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil { // the caller gave up, and may have released the volume
			return err
		}
		return p.exchange(stamp.UID != "")
	})
}

// exchange moves the staged copy to the volume's path, and the volume aside.
func (p switchPaths) exchange(atomic bool) error {
	if err := errors.Join(os.MkdirAll(filepath.Dir(p.aside), 0o700), os.MkdirAll(filepath.Dir(p.volume), 0o711)); err != nil {
		return err
	}
	if atomic {
		switch err := unix.Renameat2(unix.AT_FDCWD, p.staged, unix.AT_FDCWD, p.volume, unix.RENAME_EXCHANGE); {
		case err == nil:
			return os.Rename(p.staged, p.aside)
		case !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EINVAL): // EINVAL: not supported by the file system
			return &os.LinkError{Op: "exchange", Old: p.staged, New: p.volume, Err: err}
		}
	}
	if err := renameIfExists(p.volume, p.aside); err != nil {
		return err
	}
	return os.Rename(p.staged, p.volume)
}

// CompleteStaged prepares the restore of only some top-level directories of a volume: it makes the rest
// of the staged copy equal to the volume, which is not changed. Neither may be mounted by a live container.
func (v *volumeStore) CompleteStaged(ctx context.Context, id swarm.VolumeID, restore string, restored []string) error {
	return v.modifyStaged(ctx, id, restore, string(swarm.Restore{Volume: id, ID: restore}.StagedVolume()), func(p switchPaths) error {
		if err := v.checkUnused(ctx, id); err != nil {
			return err
		}
		volume, staged, merged := filepath.Join(p.volume, dataDir), filepath.Join(p.staged, dataDir), filepath.Join(p.staged, "merged")
		entries, err := os.ReadDir(staged)
		if err != nil {
			return err
		}
		entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !slices.Contains(restored, e.Name()) })
		if len(entries) == 0 {
			return fmt.Errorf("the backup has no directory %s", strings.Join(restored, " or "))
		}
		var skip []string
		for _, name := range restored {
			skip = append(skip, filepath.Join(volume, name))
		}
		if err := cmp.Or(os.RemoveAll(merged), copytree.CopyExcept(ctx, volume, merged, skip)); err != nil {
			return err
		}
		for _, entry := range entries {
			if err := os.Rename(filepath.Join(staged, entry.Name()), filepath.Join(merged, entry.Name())); err != nil {
				return err
			}
		}
		if err := os.RemoveAll(staged); err != nil {
			return err
		}
		return os.Rename(merged, staged)
	})
}

// DiscardStaged deletes the staged copy of a restore. The stamp is the one for SwitchToStaged. If
// a switch was interrupted, DiscardStaged keeps the volume's previous contents.
func (v *volumeStore) DiscardStaged(ctx context.Context, id swarm.VolumeID, restore string, stamp swarm.VolumeStamp) error {
	return v.modifyStaged(ctx, id, restore, string(swarm.Restore{Volume: id, ID: restore}.StagedVolume()), func(p switchPaths) error {
		if hostdir.IsVolume(id) {
			return v.discardForHostDirectory(id, p)
		}
		if v.hasStamp(id, stamp) {
			return renameIfExists(p.staged, p.aside)
		}
		if pathExists(p.staged) && !pathExists(p.volume) {
			if err := renameIfExists(p.aside, p.volume); err != nil {
				return err
			}
		}
		return os.RemoveAll(p.staged)
	})
}

// modifyStaged runs a function on the directories of a restore and syncs the result to disk. It
// fails if a live container mounts the staged copy, whose path is relative to the volumes directory.
func (v *volumeStore) modifyStaged(ctx context.Context, id swarm.VolumeID, restore, staged string, modify func(switchPaths) error) error {
	volume, aside, err := asidePaths(id, restore)
	if err != nil {
		return err
	}
	root := filepath.Join(v.config.Dir, "volumes")
	p := switchPaths{volume: filepath.Join(root, volume), staged: filepath.Join(root, staged), aside: filepath.Join(root, aside)}
	defer v.lockVolume(p.staged)()
	if err = v.checkUnused(ctx, swarm.VolumeID(staged)); err == nil {
		err = modify(p)
	}
	for _, dir := range []string{filepath.Dir(p.volume), filepath.Dir(p.staged), filepath.Dir(p.aside), root} {
		if err == nil && pathExists(dir) {
			err = syncDir(dir)
		}
	}
	if err != nil {
		return fmt.Errorf("restore %s of volume %s: %w", restore, id.Shown(), err)
	}
	return nil
}

// hasStamp reports whether the volume's directory has the given stamp, which must not be zero.
func (v *volumeStore) hasStamp(id swarm.VolumeID, stamp swarm.VolumeStamp) bool {
	found, err := v.readVolume(id)
	return err == nil && stamp.UID != "" && found.UID == stamp.UID && found.Generation == stamp.Generation && found.Since.Equal(stamp.Since)
}

// sealStaged replaces the metadata that came with a file backup, and flushes the copy to disk.
func sealStaged(dir string, id swarm.VolumeID, stamp swarm.VolumeStamp) error {
	if err := dropForeignOrigins(filepath.Join(dir, dataDir), id); err != nil {
		return err
	}
	if err := atomicfile.WriteJSON(filepath.Join(dir, stampFile), newDiskStamp(stamp), atomicfile.Options{}); err != nil {
		return err
	}
	return syncFileSystem(dir)
}

// syncFileSystem flushes the file system that holds dir, which is faster than flushing a tree file by file.
func syncFileSystem(dir string) error {
	file, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer file.Close()
	return os.NewSyscallError("syncfs", unix.Syncfs(int(file.Fd())))
}

// dropForeignOrigins removes the origins that a backup of another stack's volume brings along.
// Otherwise that stack would mount this volume after a rollback; see rollbackMounts.
func dropForeignOrigins(volume string, id swarm.VolumeID) error {
	origins, err := readOrigins(volume)
	if external := id.Shown() != string(id); err != nil || len(origins) == 0 || external {
		return err
	}
	maps.DeleteFunc(origins, func(_ string, from origin) bool { return from.Service.Stack() != swarm.ServiceID(id).Stack() })
	return writeOrigins(volume, origins)
}

func pathExists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func renameIfExists(from, to string) error {
	if !pathExists(from) {
		return nil
	}
	return os.Rename(from, to)
}
