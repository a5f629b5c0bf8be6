// Package ramdisk moves the temporary files of a test binary into memory. It is for tests that
// create thousands of small files and do not test durability.
package ramdisk

import (
	"os"

	"golang.org/x/sys/unix"
)

const (
	dir     = "/dev/shm"
	minFree = 1 << 30 // bytes; Docker's default is only 64 MiB
)

// UseForTempFiles sets TMPDIR, unless it is set already or the host's shared memory is small or
// restricted. Call it in TestMain.
func UseForTempFiles() {
	var fs unix.Statfs_t
	if os.Getenv("TMPDIR") != "" || unix.Statfs(dir, &fs) != nil {
		return
	}
	if fs.Flags&(unix.ST_NOEXEC|unix.ST_RDONLY) == 0 && fs.Bavail*uint64(fs.Bsize) >= minFree {
		_ = os.Setenv("TMPDIR", dir) // fails only for an invalid name
	}
}
