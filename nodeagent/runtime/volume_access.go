package runtime

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

// This file lets external programs, such as restic, read and create volumes.

// UnusedVolumeDir returns the directory of a volume that no live container mounts.
func (v *volumeStore) UnusedVolumeDir(ctx context.Context, id swarm.VolumeID) (string, error) {
	name, err := volumeDir(id)
	if err != nil {
		return "", err
	}
	dir := filepath.Join(v.config.Dir, "volumes", name)
	if _, err = os.Stat(dir); err == nil {
		err = v.checkUnused(ctx, id)
	}
	if err != nil {
		return "", fmt.Errorf("read volume %s: %w", id, err)
	}
	return dir, nil
}

// ScratchDir creates an empty directory on the volumes' file system. The caller must delete it;
// otherwise it remains until the daemon restarts.
func (v *volumeStore) ScratchDir() (string, error) {
	if err := os.MkdirAll(v.incoming(), 0o700); err != nil {
		return "", err
	}
	return os.MkdirTemp(v.incoming(), "")
}

// InstallVolume makes dir, which is below a ScratchDir, a new volume. It fails if the volume exists.
func (v *volumeStore) InstallVolume(id swarm.VolumeID, dir string) error {
	name, err := volumeDir(id)
	if err != nil {
		return err
	}
	volume := filepath.Join(v.config.Dir, "volumes", name)
	if err := os.MkdirAll(filepath.Dir(volume), 0o711); err != nil {
		return err
	}
	files, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer files.Close()
	if err := unix.Syncfs(int(files.Fd())); err != nil {
		return &os.PathError{Op: "syncfs", Path: dir, Err: err}
	}
	if err := unix.Renameat2(unix.AT_FDCWD, dir, unix.AT_FDCWD, volume, unix.RENAME_NOREPLACE); err != nil {
		return &os.PathError{Op: "rename", Path: volume, Err: err}
	}
	return syncDir(filepath.Dir(volume))
}
