package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// mountScratch mounts a tmpfs on dir if its file system cannot hold a daemon's data. In a container,
// /tmp is usually on overlayfs, which cannot be the upper layer of another overlay.
func mountScratch(dir string) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return fmt.Errorf("inspect %s: %w", dir, err)
	}
	if fs.Type != unix.OVERLAYFS_SUPER_MAGIC && fs.Type != unix.NFS_SUPER_MAGIC && fs.Flags&unix.ST_NOEXEC == 0 {
		return nil
	}
	// The size is only a limit. With the default, a daemon on a small host would report a full disk.
	if err := unix.Mount("lab", dir, "tmpfs", 0, "mode=700,size=32g"); err != nil {
		return fmt.Errorf("mount a tmpfs on %s: %w", dir, err)
	}
	return nil
}

// removeScratch removes a lab's directory, and the tmpfs that mountScratch may have put there.
func removeScratch(dir string) error {
	err := os.RemoveAll(dir)
	if errors.Is(err, unix.EBUSY) {
		if entries, _ := os.ReadDir(dir); len(entries) == 0 { // otherwise a mount below it has leaked
			return errors.Join(unix.Unmount(dir, unix.MNT_DETACH), os.Remove(dir))
		}
	}
	return err
}

const cgroupRoot = "/sys/fs/cgroup"

// delegateControllers makes the cgroup v2 controllers usable inside a container. There, the visible
// root is an ordinary cgroup, which cannot both hold processes and pass controllers on (see "No
// Internal Process Constraint" in the kernel's cgroup-v2.rst). Its processes therefore move to a
// child. They stay there, because other labs may be running.
func delegateControllers(ctx context.Context) error {
	if _, err := os.Stat(filepath.Join(cgroupRoot, "cgroup.type")); errors.Is(err, os.ErrNotExist) {
		return nil // cgroup v1, or the real root
	}
	var last error
	err := Poll(ctx, time.Minute, "the root cgroup has no processes", func() bool {
		last = errors.Join(vacateRootCgroup(), enableControllers())
		return !errors.Is(last, unix.EBUSY) // a process has forked meanwhile
	})
	return errors.Join(err, last)
}

func vacateRootCgroup() error {
	pids, err := os.ReadFile(filepath.Join(cgroupRoot, "cgroup.procs"))
	if err != nil || len(pids) == 0 {
		return err
	}
	leaf := filepath.Join(cgroupRoot, "init")
	if err := os.MkdirAll(leaf, 0o755); err != nil {
		return err
	}
	for pid := range strings.FieldsSeq(string(pids)) {
		err := os.WriteFile(filepath.Join(leaf, "cgroup.procs"), []byte(pid), 0o600)
		if err != nil && !errors.Is(err, unix.ESRCH) {
			return err
		}
	}
	return nil
}

func enableControllers() error {
	names, err := os.ReadFile(filepath.Join(cgroupRoot, "cgroup.controllers"))
	if err != nil {
		return err
	}
	var request []byte
	for name := range strings.FieldsSeq(string(names)) {
		request = fmt.Appendf(request, "+%s ", name)
	}
	return os.WriteFile(filepath.Join(cgroupRoot, "cgroup.subtree_control"), request, 0o600)
}
