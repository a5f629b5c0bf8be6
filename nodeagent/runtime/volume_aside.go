package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/archive"
	"github.com/gitswarm/gitswarm/swarm"
)

// The name of a copy in asideDir is one of these prefixes and a time, a seed's ID, or else the ID of a restore.
const (
	retiredPrefix     = "released-"
	standbyPrefix     = "standby-"
	retiredTimeLayout = "20060102-150405.000000000"
)

func asideName(prefix string) string { return prefix + time.Now().UTC().Format(retiredTimeLayout) }

// asideEntry is a directory in asideDir.
type asideEntry struct {
	swarm.AsideCopy
	hasFiles bool // or it cannot be read
	exists   bool // it has a data directory
}

// asideSize is what MeasureAside has found out about a copy. The copy does not change, so once is enough.
type asideSize struct {
	bytes int64
	taken time.Time
}

func (e asideEntry) key() string { return asideKey(e.Volume, e.ID) }

func asideKey(id swarm.VolumeID, name string) string { return string(id) + "/" + name }

// asideEntries returns what is set aside, newest first.
func (v *volumeStore) asideEntries() ([]asideEntry, error) {
	root := filepath.Join(v.config.Dir, "volumes", asideDir)
	names, err := fs.Glob(os.DirFS(root), "*/*/*")
	var entries []asideEntry
	for _, name := range names {
		dir := filepath.Join(root, name)
		var stat unix.Stat_t
		if unix.Stat(dir, &stat) != nil {
			continue // it was deleted or brought back just now
		}
		id := swarm.VolumeID(filepath.Dir(name))
		entry := asideEntry{AsideCopy: swarm.AsideCopy{
			Volume: id, ID: filepath.Base(name), Reason: swarm.AsideReplaced, Since: time.Unix(stat.Ctim.Unix()).UTC(), // a rename sets ctime
		}}
		for prefix, reason := range map[string]swarm.AsideReason{retiredPrefix: swarm.AsideDeleted, standbyPrefix: swarm.AsideStandby} {
			if at, err := time.Parse(prefix+retiredTimeLayout, entry.ID); err == nil {
				entry.Reason, entry.Since = reason, at
			}
		}
		if m, measured := v.asideSizes.Load(entry.key()); measured {
			entry.Size, entry.Taken = m.(asideSize).bytes, m.(asideSize).taken
		}
		if entry.Reason == swarm.AsideStandby { // see volumesync.Volumes
			entry.Taken = time.Unix(stat.Mtim.Unix()).UTC()
		}
		found, readErr := readVolumeDir(id, dir)
		entry.Stamp, entry.Slots = found.stamp(), found.Slots
		entry.exists, entry.hasFiles = found.exists, readErr != nil || found.exists && !found.empty
		if isSeed(entry.ID) { // it stays a seed even if it has no files
			entry.Reason, entry.Since, entry.hasFiles = swarm.AsideSeed, time.Unix(stat.Mtim.Unix()).UTC(), entry.hasFiles || found.exists
		}
		entries = append(entries, entry)
	}
	slices.SortStableFunc(entries, func(a, b asideEntry) int { return b.Since.Compare(a.Since) })
	return entries, err
}

// AsideCopies returns what an undo can bring back, newest first. That includes empty volumes, because
// the managers offer an undo without knowing whether a volume has files.
func (v *volumeStore) AsideCopies() (copies []swarm.AsideCopy, err error) {
	entries, err := v.asideEntries()
	for _, entry := range entries {
		switch {
		case entry.hasFiles:
			copies = append(copies, entry.AsideCopy)
		case entry.exists && entry.Reason != swarm.AsideStandby:
			entry.Reason = swarm.AsideEmpty
			copies = append(copies, entry.AsideCopy)
		}
	}
	return copies, err
}

// asideData is AsideCopies without the empty ones.
func (v *volumeStore) asideData() ([]swarm.AsideCopy, error) {
	copies, err := v.AsideCopies()
	return slices.DeleteFunc(copies, func(c swarm.AsideCopy) bool { return c.Reason == swarm.AsideEmpty }), err
}

// MeasureAside measures the copies that have no size yet, and dates deleted volumes: a node that was down
// sets those aside long after their last write. A copy that cannot be read keeps the size of its readable part.
func (v *volumeStore) MeasureAside(ctx context.Context) error {
	entries, err := v.asideEntries()
	present := make(map[any]bool)
	for _, entry := range entries {
		if present[entry.key()] = true; entry.Size != 0 || !entry.hasFiles {
			continue
		}
		size, changed, failed := archive.SizeAndChange(ctx, filepath.Join(v.config.Dir, "volumes", asideDir, entry.key()))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		measured := asideSize{bytes: max(size, 1)}
		if failed == nil && (entry.Reason == swarm.AsideDeleted || entry.Reason == swarm.AsideSeed) {
			measured.taken = changed
		} else if !errors.Is(failed, fs.ErrNotExist) { // it was deleted or brought back meanwhile
			err = errors.Join(err, failed)
		}
		v.asideSizes.Store(entry.key(), measured)
	}
	for key := range v.asideSizes.Range {
		if !present[key] {
			v.asideSizes.Delete(key)
		}
	}
	return err
}

// PackAside writes an archive of a copy that was set aside, and returns its digest.
func (v *volumeStore) PackAside(ctx context.Context, id swarm.VolumeID, name string, to io.Writer) (swarm.Digest, error) {
	_, aside, err := asidePaths(id, name)
	if err != nil {
		return "", err
	}
	path := filepath.Join(v.config.Dir, "volumes", aside)
	defer v.lockVolume(path)() // see ForgetAside
	if !pathExists(filepath.Join(path, dataDir)) {
		return "", fmt.Errorf("copy %s of volume %s has expired or was brought back", name, id.Shown())
	}
	if isSeed(name) {
		if err := renewSeed(path); err != nil {
			return "", err
		}
	}
	sum, err := archive.Pack(ctx, path, to, nil)
	return sum.Digest, err
}

// RetireVolume removes a volume but retains its contents until ForgetRetired deletes them. The
// volume must not be mounted by a live container.
func (v *volumeStore) RetireVolume(ctx context.Context, id swarm.VolumeID) error {
	volume, err := volumeDir(id)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(filepath.Join(v.config.Dir, "volumes", volume)); err == nil {
		if err := v.SetAside(ctx, id, asideName(retiredPrefix)); err != nil {
			return err
		}
	}
	return v.RemoveVolume(ctx, id) // only empty directories remain
}

// ForgetRetired deletes the contents of volumes that were retired, and the seeds that were last used,
// before the given time. What a restore has set aside is deleted on the managers' request instead, once the
// restore has ended.
func (v *volumeStore) ForgetRetired(before time.Time) error {
	entries, err := v.asideEntries()
	for _, entry := range entries {
		if entry.Reason != swarm.AsideReplaced && entry.Since.Before(before) {
			err = errors.Join(err, v.ForgetAside(entry.Volume, entry.ID))
		}
	}
	return err
}

// ForgetAside deletes a copy that was set aside.
func (v *volumeStore) ForgetAside(id swarm.VolumeID, name string) error {
	_, aside, err := asidePaths(id, name)
	if err != nil {
		return err
	}
	path := filepath.Join(v.config.Dir, "volumes", aside)
	defer v.lockVolume(path)() // see SwitchToAside
	// The rename needs no free space. After it, a copy that is half deleted cannot be brought back.
	err = renameIfExists(filepath.Join(path, dataDir), filepath.Join(path, "deleted"))
	if err = cmp.Or(os.RemoveAll(path), err); err != nil && pathExists(path) {
		return fmt.Errorf("remove saved copy of volume %s: %w", id, err)
	}
	return nil
}

// FreeAside deletes copies that were set aside, oldest first, for as long as the disk is short. It
// returns them. The needed function protects copies that a restore may have to put back.
func (v *volumeStore) FreeAside(needed func(swarm.AsideCopy) bool) (deleted []swarm.AsideCopy, err error) {
	return v.freeAside(needed, func() bool {
		disk, err := v.statVolumes()
		return err == nil && isShort(disk)
	})
}

func (v *volumeStore) freeAside(needed func(swarm.AsideCopy) bool, short func() bool) (deleted []swarm.AsideCopy, err error) {
	if !short() {
		return nil, nil
	}
	copies, err := v.asideData()
	for _, c := range slices.Backward(copies) {
		staged := filepath.Join(v.config.Dir, "volumes", string(swarm.Restore{Volume: c.Volume, ID: c.ID}.StagedVolume()))
		if needed(c) || pathExists(staged) || !short() { // with a staged copy, its switch was interrupted
			continue
		}
		if failed := v.ForgetAside(c.Volume, c.ID); failed != nil {
			err = errors.Join(err, failed)
		} else {
			deleted = append(deleted, c)
		}
	}
	return deleted, err
}

// isShort reports whether a disk is too full to keep deleted data. The limits are below those of
// underPressure, so that unused images and the build cache go first.
func isShort(stat unix.Statfs_t) bool {
	free, used := int64(stat.Bavail)*stat.Bsize, int64(stat.Blocks-stat.Bfree)*stat.Bsize
	percent := (free + used) / 100
	return free < max(5*percent, min(minFreeBytes, 10*percent)) || stat.Ffree < stat.Files/100*2
}
