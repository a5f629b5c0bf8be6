package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// diskSize is the capacity of a host's tmpfs disk. Only written data uses memory.
const diskSize = 4 << 30

// MountDisk mounts a tmpfs as the host's data directory, and reboots the host. Call it before
// the first daemon starts.
func (h *Host) MountDisk() error {
	h.close() // a running host does not see new mounts
	if err := unix.Mount("tmpfs", h.data(), "tmpfs", 0, fmt.Sprintf("size=%d,mode=711", diskSize)); err != nil {
		return fmt.Errorf("mount the disk of %s: %w", h.Name, err)
	}
	return h.Boot()
}

// MountImage is like MountDisk, but creates a file system of the given type and size on a loop
// device. The device is released when the lab unmounts it.
func (h *Host) MountImage(ctx context.Context, fileSystem string, size int64) error {
	h.close()
	image := filepath.Join(h.Dir, "disk.img")
	err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, size))
	if err == nil {
		err = runIn(ctx, h.Dir, "mkfs."+fileSystem, "-q", image)
	}
	if err == nil {
		err = runIn(ctx, h.Dir, "mount", "--no-mtab", "-o", "loop", image, h.data())
	}
	if err != nil {
		return fmt.Errorf("mount the disk of %s: %w", h.Name, err)
	}
	return h.Boot()
}

// DiskDevice returns the device of the host's data directory in mountinfo format: "major:minor".
func (h *Host) DiskDevice() (string, error) {
	var stat unix.Stat_t
	if err := unix.Stat(h.data(), &stat); err != nil {
		return "", fmt.Errorf("stat the disk of %s: %w", h.Name, err)
	}
	return fmt.Sprintf("%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev)), nil
}

// FillDisk shrinks the disk from MountDisk to its current usage, so that writes fail with ENOSPC.
func (h *Host) FillDisk() (free func() error, err error) {
	for range 100 {
		var fs unix.Statfs_t
		if err = unix.Statfs(h.data(), &fs); err != nil {
			break
		}
		// A size of 0 means no limit. EINVAL means that usage has grown since Statfs.
		if err = h.resizeDisk(max(int64(fs.Blocks-fs.Bfree), 1) * int64(fs.Bsize)); !errors.Is(err, unix.EINVAL) { //nolint:unconvert // Bsize has 32 bits on some platforms
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("fill the disk of %s: %w", h.Name, err)
	}
	return func() error { return h.resizeDisk(diskSize) }, nil
}

// resizeDisk resizes the host's disk. It fails unless the data directory is a mount point, so that
// it never resizes the file system that holds the lab.
func (h *Host) resizeDisk(size int64) error {
	return unix.Mount("", h.data(), "", unix.MS_REMOUNT, fmt.Sprintf("size=%d", size))
}

// unmountDisk undoes MountDisk or MountImage. It does nothing if dataDir is not a mount point.
func unmountDisk(dataDir string) error {
	if err := unix.Unmount(dataDir, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("unmount %s: %w", dataDir, err)
	}
	return nil
}
