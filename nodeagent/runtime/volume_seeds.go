package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/nodeagent/archive"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/copytree"
	"github.com/gitswarm/gitswarm/swarm"
)

// A seed is a copy in asideDir that other environments start with; see package seeding. Its name gives it
// the reason swarm.AsideSeed, so the rename that creates it cannot leave anything that passes for the
// volume's own data. The modification time of its directory is its last use.

const seedPrefix = "seed-"

func isSeed(name string) bool { return strings.HasPrefix(name, seedPrefix) }

func (v *volumeStore) seedPath(id swarm.VolumeID, seed string) (string, error) {
	_, aside, err := asidePaths(id, seed)
	if err == nil && !isSeed(seed) {
		err = contentError("invalid name %q for a seed of volume %s", seed, id.Shown())
	}
	return filepath.Join(v.config.Dir, "volumes", aside), err
}

// renewSeed restarts the period for which a seed is kept.
func renewSeed(dir string) error { return os.Chtimes(dir, time.Time{}, time.Now()) }

// KeepSeed turns the staged copy of a restore into a seed of the volume. No live container may mount the
// copy. If the seed exists already, it stays as it is, and the copy is deleted.
func (v *volumeStore) KeepSeed(ctx context.Context, id swarm.VolumeID, restore, seed string) error {
	dir, err := v.seedPath(id, seed)
	if err != nil {
		return err
	}
	return v.modifyStaged(ctx, id, restore, string(swarm.Restore{Volume: id, ID: restore}.StagedVolume()), func(p switchPaths) error {
		defer v.lockVolume(dir)()
		if pathExists(filepath.Join(dir, dataDir)) {
			return cmp.Or(renewSeed(dir), os.RemoveAll(p.staged))
		}
		if !pathExists(filepath.Join(p.staged, dataDir)) {
			return errors.New("the restored copy is missing from the node's disk")
		}
		if err := sealSeed(p.staged); err != nil {
			return err
		}
		size, err := measureSeed(ctx, p.staged)
		if err != nil {
			return err
		}
		// A deletion that was interrupted has left a directory without dataDir.
		if err := cmp.Or(os.RemoveAll(dir), os.MkdirAll(filepath.Dir(dir), 0o700)); err != nil {
			return err
		}
		if err := os.Rename(p.staged, dir); err != nil {
			return err
		}
		v.asideSizes.Store(asideKey(id, seed), size)
		return nil
	})
}

// sealSeed removes the stamp and the origins that came with a file backup, and flushes the rest to disk.
func sealSeed(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if err == nil && entry.Name() != dataDir {
			err = os.RemoveAll(filepath.Join(dir, entry.Name()))
		}
	}
	if err = cmp.Or(err, renewSeed(dir)); err != nil {
		return err
	}
	return syncFileSystem(dir)
}

func measureSeed(ctx context.Context, dir string) (asideSize, error) {
	bytes, changed, err := archive.SizeAndChange(ctx, dir)
	return asideSize{bytes: max(bytes, 1), taken: changed}, err
}

// CopySeed creates the staged copy of a restore from a seed of the volume from. If seed is empty, so is the
// copy. The copy appears whole and flushed, and replaces that of an earlier attempt.
func (v *volumeStore) CopySeed(ctx context.Context, id swarm.VolumeID, restore string, from swarm.VolumeID, seed string) error {
	staged := swarm.Restore{Volume: id, ID: restore}.StagedVolume()
	return v.modifyStaged(ctx, id, restore, string(staged), func(p switchPaths) error {
		if pathExists(filepath.Join(p.staged, stampFile)) { // after an exchange, this is the volume's previous data
			return errors.New("its switch has already begun")
		}
		if err := os.RemoveAll(p.staged); err != nil {
			return err
		}
		if seed == "" {
			if _, err := v.CreateVolume(staged); err != nil {
				return err
			}
			return syncDir(p.staged)
		}
		dir, err := v.seedPath(from, seed)
		if err != nil {
			return err
		}
		defer v.lockVolume(dir)() // see ForgetAside
		if !pathExists(filepath.Join(dir, dataDir)) {
			return fmt.Errorf("%s of volume %s has expired or was deleted", seed, from.Shown())
		}
		size, err := v.seedSize(ctx, asideKey(from, seed), dir)
		if err != nil {
			return err
		}
		defer v.copying.Add(-size)
		if err := v.checkRoom(size, v.copying.Add(size)); err != nil {
			return err
		}
		copied, flushed, err := v.stageSeed(ctx, dir, p.staged)
		if err == nil {
			v.log.Info("seed copied", "volume", id, "from", from, "seed", seed, "bytes", size, "copy", copied, "flush", flushed)
		}
		return err
	})
}

func (v *volumeStore) seedSize(ctx context.Context, key, dir string) (int64, error) {
	if known, ok := v.asideSizes.Load(key); ok {
		return known.(asideSize).bytes, nil
	}
	size, err := measureSeed(ctx, dir)
	return size.bytes, err
}

// checkRoom refuses a copy if all those in progress, which need total bytes, would put the disk under pressure.
// A reflink counts in full, because its blocks stop being shared as they are written.
func (v *volumeStore) checkRoom(size, total int64) error {
	disk, err := v.statVolumes()
	switch free := int64(disk.Bavail) * disk.Bsize; {
	case err != nil:
		return fmt.Errorf("check free space: %w", err)
	case !underPressure(disk, total):
		return nil
	case free-total >= spaceReserve(disk):
		return errors.New("not enough disk space for a copy of the seed: the node's disk is low on inodes")
	default:
		return fmt.Errorf("not enough disk space for a copy of the seed: it needs %s, and the node has %s free, of which it keeps %s in reserve",
			bytesize.Text(size), bytesize.Text(max(free-(total-size), 0)), bytesize.Text(spaceReserve(disk)))
	}
}

func (v *volumeStore) statVolumes() (disk unix.Statfs_t, err error) {
	if v.simulatedDisk != nil {
		return *v.simulatedDisk, nil
	}
	err = unix.Statfs(filepath.Join(v.config.Dir, "volumes"), &disk)
	return disk, err
}

// stageSeed copies a locked seed, and returns how long it took to copy and to flush the files.
func (v *volumeStore) stageSeed(ctx context.Context, seed, staged string) (copied, flushed time.Duration, err error) {
	began := time.Now()
	if err := renewSeed(seed); err != nil {
		return 0, 0, err
	}
	scratch, err := v.ScratchDir()
	if err != nil {
		return 0, 0, err
	}
	defer os.RemoveAll(scratch)
	if err := copytree.Copy(ctx, filepath.Join(seed, dataDir), filepath.Join(scratch, dataDir)); err != nil {
		return 0, 0, err
	}
	copied = time.Since(began)
	// The switch is retried after a power loss, and must not find files whose contents were lost.
	if err := cmp.Or(os.Chmod(scratch, 0o711), os.MkdirAll(filepath.Dir(staged), 0o711), syncFileSystem(scratch), ctx.Err()); err != nil {
		return 0, 0, err
	}
	return copied, time.Since(began) - copied, os.Rename(scratch, staged)
}

// FreeSeeds deletes seeds, least recently used first, for as long as the disk is under pressure or would be
// after the given number of additional bytes. It returns them.
func (v *volumeStore) FreeSeeds(incoming int64) ([]swarm.AsideCopy, error) {
	notSeed := func(c swarm.AsideCopy) bool { return c.Reason != swarm.AsideSeed }
	return v.freeAside(notSeed, func() bool {
		disk, err := v.statVolumes()
		return err == nil && underPressure(disk, incoming)
	})
}
