package runtime

import (
	"cmp"
	"context"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// StandbyDir returns the directory for copies of other nodes' volumes. It is on the same file
// system as the volumes, and its name cannot collide with a stack name.
func (v *volumeStore) StandbyDir() string { return filepath.Join(v.config.Dir, "volumes", ".standby") }

// VolumePath returns the directory that holds a volume's data and stamp. It may not exist. A host
// directory has only the data.
func (v *volumeStore) VolumePath(id swarm.VolumeID) (string, error) {
	if hostdir.IsVolume(id) {
		return v.hostPath(id)
	}
	name, err := volumeDir(id)
	return filepath.Join(v.config.Dir, "volumes", name), err
}

// CheckUnused returns ErrVolumeUsed if a live container mounts the volume.
func (v *volumeStore) CheckUnused(ctx context.Context, id swarm.VolumeID) error {
	return v.checkUnused(ctx, id)
}

// ReplaceVolume makes dir a volume. If the volume exists, it is retired first, which fails if a
// live container mounts it.
func (v *volumeStore) ReplaceVolume(ctx context.Context, id swarm.VolumeID, dir string) error {
	path, err := v.VolumePath(id)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(path); err == nil {
		if err := v.RetireVolume(ctx, id); err != nil {
			return err
		}
	}
	return moveDir(dir, path, 0o711)
}

// RetireCopy retains dir in the same way as the contents of a retired volume.
func (v *volumeStore) RetireCopy(id swarm.VolumeID, dir string) error {
	_, aside, err := asidePaths(id, asideName(standbyPrefix))
	if err != nil {
		return err
	}
	return moveDir(dir, filepath.Join(v.config.Dir, "volumes", aside), 0o700)
}

// moveDir durably renames a directory to a new name, whose parents it creates with the given mode.
func moveDir(from, to string, mode os.FileMode) error {
	parent := filepath.Dir(to)
	if err := os.MkdirAll(parent, mode); err != nil {
		return err
	}
	if err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE); err != nil {
		return &os.PathError{Op: "rename", Path: to, Err: err}
	}
	return cmp.Or(syncDir(parent), syncDir(filepath.Dir(parent)), syncDir(filepath.Dir(from)))
}
