// Package ramdisk moves the temporary files of a test binary into memory. It is for tests that
// create thousands of small files and do not test durability.
package ramdisk

import (
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Dir is the host's shared memory.
const Dir = "/dev/shm"

// Usable reports whether Dir is a tmpfs that can hold programs and has minFree bytes free. It is false
// if the user has chosen a directory with TMPDIR.
func Usable(minFree uint64) bool {
	var fs unix.Statfs_t
	return os.Getenv("TMPDIR") == "" && unix.Statfs(Dir, &fs) == nil && fs.Type == unix.TMPFS_MAGIC &&
		fs.Flags&(unix.ST_NOEXEC|unix.ST_RDONLY) == 0 && fs.Bavail*uint64(fs.Bsize) >= minFree
}

// UseForTempFiles sets TMPDIR to Dir if that is usable. Call it in TestMain. Benchmarks keep the
// disk, because syncing is part of what they measure.
func UseForTempFiles() {
	benchmarks := slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasPrefix(arg, "-test.bench=") })
	if !benchmarks && Usable(1<<30) { // Docker's default size is only 64 MiB
		_ = os.Setenv("TMPDIR", Dir) // fails only for an invalid name
	}
}
