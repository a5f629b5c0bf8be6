package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/nodeagent/archive"
	"github.com/gitswarm/gitswarm/swarm"
)

// incomingDir is the subdirectory of the volumes directory where transfers from other nodes are
// staged until complete. The name cannot collide with a stack name.
const incomingDir = ".incoming"

func (p paths) incoming() string { return filepath.Join(p.config.Dir, "volumes", incomingDir) }

// MeasureVolume returns a volume's disk usage and the free space available for volumes, in bytes.
// The size is zero if the volume does not exist.
func (v *volumeStore) MeasureVolume(ctx context.Context, id swarm.VolumeID) (size, free int64, err error) {
	name, err := volumeDir(id)
	if err != nil {
		return 0, 0, err
	}
	root := filepath.Join(v.config.Dir, "volumes")
	var stat unix.Statfs_t
	if err := unix.Statfs(root, &stat); err != nil {
		return 0, 0, fmt.Errorf("check free space: %w", err)
	}
	dir := filepath.Join(root, name)
	if hostdir.IsVolume(id) {
		if dir, err = v.hostPath(id); err != nil {
			return 0, 0, err
		}
	}
	size, err = archive.Size(ctx, dir)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return size, int64(stat.Bavail) * stat.Bsize, err
}

// PackVolume writes an archive of a volume and returns its digest. The archive includes
// originsFile. The volume must not be mounted by a live container. The progress callback may be
// nil.
func (v *volumeStore) PackVolume(ctx context.Context, id swarm.VolumeID, to io.Writer, progress func(int64)) (swarm.Digest, error) {
	if err := v.checkUnused(ctx, id); err != nil {
		return "", fmt.Errorf("pack volume %s: %w", id, err)
	}
	return v.PackVolumeInUse(ctx, id, to, progress)
}

// PackVolumeInUse is PackVolume without regard to containers. It fails if a file is modified while it is read.
func (v *volumeStore) PackVolumeInUse(ctx context.Context, id swarm.VolumeID, to io.Writer, progress func(int64)) (swarm.Digest, error) {
	if hostdir.IsVolume(id) {
		return v.packHostDirectory(ctx, id, to, progress)
	}
	name, err := volumeDir(id)
	if err != nil {
		return "", err
	}
	sum, err := archive.Pack(ctx, filepath.Join(v.config.Dir, "volumes", name), to, progress)
	return sum.Digest, err
}

// checkUnused returns ErrVolumeUsed if a live container mounts the volume.
func (v *volumeStore) checkUnused(ctx context.Context, id swarm.VolumeID) error {
	users, err := v.volumeUsers(ctx, false)
	if tasks := usersOf(users, id); err == nil && len(tasks) > 0 {
		err = fmt.Errorf("%w by %s", ErrVolumeUsed, tasks[0])
	}
	return err
}

// UnpackVolume creates a volume from an archive written by PackVolume on another node. After
// reading the whole archive, it calls the digest function to get the expected digest. It then reads
// the copy back and verifies it before putting it in place. A failed call leaves nothing behind.
//
// If the volume already exists, it is left unchanged and must match the digest. This happens when a
// new leader restarts a transfer that had completed. The progress callback may be nil.
func (v *volumeStore) UnpackVolume(ctx context.Context, id swarm.VolumeID, from io.Reader, digest func() swarm.Digest, progress func(int64)) error {
	name, err := volumeDir(id)
	if err != nil {
		return err
	}
	volume := filepath.Join(v.config.Dir, "volumes", name)
	if _, err := os.Lstat(volume); err == nil {
		if _, err := io.Copy(io.Discard, from); err != nil {
			return err
		}
		return v.verifyExisting(ctx, id, digest(), progress)
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(v.incoming(), 0o700); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(v.incoming(), "")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	staged := filepath.Join(dir, "volume")
	if err := archive.Unpack(ctx, from, staged); err != nil {
		return err
	}
	want := digest()
	if err := checkUnpacked(ctx, id, staged, want, progress); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(volume), 0o711); err != nil {
		return err
	}
	if err := unix.Renameat2(unix.AT_FDCWD, staged, unix.AT_FDCWD, volume, unix.RENAME_NOREPLACE); errors.Is(err, unix.EEXIST) {
		return v.verifyExisting(ctx, id, want, nil)
	} else if err != nil {
		return &os.PathError{Op: "rename", Path: volume, Err: err}
	}
	return syncDir(filepath.Dir(volume))
}

// checkUnpacked reads an unpacked volume back and compares it with the digest of its source.
func checkUnpacked(ctx context.Context, id swarm.VolumeID, dir string, want swarm.Digest, progress func(int64)) error {
	if want == swarm.UploadedFiles {
		return checkLayout(dir)
	}
	sum, err := archive.SumLike(ctx, dir, want, progress)
	if err == nil && sum.Digest != want {
		err = fmt.Errorf("the copy of volume %s does not match what was sent: got digest %s, want %s", id, sum.Digest, want)
	}
	return err
}

// checkLayout returns an error unless an uploaded archive has unpacked to a data directory, next to which are
// only plain files and directories, such as kept journals. The node would follow a link there, and mount its target.
func checkLayout(dir string) error {
	hasData := false
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name == dataDir && entry.IsDir():
			hasData = true
			return fs.SkipDir
		case !entry.IsDir() && !entry.Type().IsRegular():
			return fmt.Errorf("the archive is not a volume's backup: unexpected entry %q", name)
		}
		return nil
	})
	if err == nil && !hasData {
		return fmt.Errorf("the archive is not a volume's backup: it has no directory %s", dataDir)
	}
	return err
}

// verifyExisting checks that an existing volume has the expected digest and is not mounted by a
// live container.
func (v *volumeStore) verifyExisting(ctx context.Context, id swarm.VolumeID, want swarm.Digest, progress func(int64)) error {
	name, err := volumeDir(id)
	if err != nil {
		return err
	}
	if err := v.checkUnused(ctx, id); err != nil {
		return fmt.Errorf("volume %s already exists: %w", id, err)
	}
	sum, err := archive.SumLike(ctx, filepath.Join(v.config.Dir, "volumes", name), want, progress)
	if err == nil && sum.Digest != want {
		err = fmt.Errorf("volume %s already exists with different contents", id)
	}
	return err
}

func syncDir(name string) error {
	dir, err := os.Open(name)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}
