package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/filecopy"
	"github.com/gitswarm/gitswarm/swarm"
)

// copyFiles packs or unpacks files through the container's own mounts, so that it sees volumes and
// tmpfs mounts, and read-only mounts stay read-only. The kernel resolves symbolic links within the
// container's root, even while the container changes them.
func (l *life) copyFiles(ctx context.Context, c swarm.FileCopy, stdin io.Reader, stdout, stderr io.Writer) error {
	root, err := l.openProc(ctx, "root")
	if err != nil {
		return err
	}
	defer root.Close()
	mountNS, err := l.openProc(ctx, "ns/mnt")
	if err != nil {
		return err
	}
	defer mountNS.Close()
	files := filecopy.FS{Open: openStoredFile, Rename: renameIn(mountNS), MountID: mountID, OpenRoot: openRootIn(root)}
	if !c.Upload {
		return files.Pack(stdout, stderr, c.Path, c.FollowLink)
	}
	if c.Sync {
		var spec *specs.Spec
		if spec, err = l.container.Spec(ctx); err == nil {
			err = files.Sync(stdin, stderr, syncUser(spec), false)
		}
	} else {
		err = files.Unpack(stdin, c.Path, c.Name, c.KeepOwner)
	}
	if errors.Is(err, unix.EBUSY) {
		return fmt.Errorf("%w: a mounted file, such as a config or secret, cannot be replaced", err)
	}
	if err == nil {
		_, err = io.Copy(io.Discard, stdin) // the archive's trailer
	}
	return err
}

// openRootIn opens directories with symbolic links resolved within root.
func openRootIn(root *os.File) func(string) (*os.Root, error) {
	return func(path string) (*os.Root, error) {
		dir, err := openIn(root, path, unix.O_PATH|unix.O_DIRECTORY)
		if err != nil {
			return nil, err
		}
		defer dir.Close()
		if err := checkStored(dir); err != nil {
			return nil, err
		}
		return os.OpenRoot(fmt.Sprintf("/proc/self/fd/%d", dir.Fd()))
	}
}

func mountID(root *os.Root, name string) (uint64, error) {
	dir, err := root.Open(".")
	if err != nil {
		return 0, err
	}
	defer dir.Close()
	var stat unix.Statx_t
	if err := unix.Statx(int(dir.Fd()), name, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_MNT_ID, &stat); err != nil {
		return 0, err
	}
	if stat.Mask&unix.STATX_MNT_ID == 0 {
		return 0, errors.New("syncing files needs Linux 5.8 or later")
	}
	return stat.Mnt_id, nil
}

// renameIn renames from within a mount namespace. From outside, replacing a mount point would
// succeed and unmount it; see mount_namespaces(7).
func renameIn(mountNS *os.File) func(*os.Root, string, string) error {
	return func(root *os.Root, from, to string) error {
		return onDisposableThread(func() error {
			if err := enterMountNamespace(mountNS); err != nil {
				return err
			}
			return root.Rename(from, to)
		})
	}
}

// openStoredFile checks what a file is before opening it. The container could replace it with a
// device, which its own cgroup denies but the daemon's does not.
func openStoredFile(root *os.Root, name string) (*os.File, error) {
	handle, err := root.OpenFile(name, unix.O_PATH, 0)
	if err != nil {
		return nil, err
	}
	defer handle.Close()
	info, err := handle.Stat()
	if err != nil {
		return nil, err
	}
	if !info.IsDir() && !info.Mode().IsRegular() {
		return nil, errors.New("the file changed its type while it was being copied")
	}
	if err := checkStored(handle); err != nil {
		return nil, err
	}
	return os.Open(fmt.Sprintf("/proc/self/fd/%d", handle.Fd()))
}

// checkStored refuses kernel file systems, which show the daemon more than they show the container.
func checkStored(file *os.File) error {
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(file.Fd()), &fs); err != nil {
		return err
	}
	switch fs.Type {
	case unix.PROC_SUPER_MAGIC, unix.SYSFS_MAGIC, unix.CGROUP_SUPER_MAGIC, unix.CGROUP2_SUPER_MAGIC:
		return filecopy.ErrVirtual
	}
	return nil
}
