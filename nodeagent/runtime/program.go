package runtime

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/internal/sealed"
)

// openProgram opens a program for processes in containers to be started from. They
// could reach the file through /proc/PID/exe, so it is opened such that nobody can
// write there: by a mount of its own that is read-only and that no path leads to,
// or, before Linux 5.12, as a sealed copy in memory.
func openProgram(path string) (*os.File, error) {
	file, err := openReadOnly(path)
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EPERM) {
		file, err = sealed.Copy(path)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s for containers: %w", path, err)
	}
	return file, nil
}

func openReadOnly(path string) (*os.File, error) {
	mount, err := unix.OpenTree(unix.AT_FDCWD, path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return nil, err
	}
	defer unix.Close(mount)
	if err := unix.MountSetattr(mount, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}); err != nil {
		return nil, err
	}
	return os.Open(fmt.Sprintf("/proc/self/fd/%d", mount))
}
