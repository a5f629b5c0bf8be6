package lab

import (
	"github.com/prometheus/procfs"

	"github.com/gitswarm/gitswarm/internal/testutil/ramdisk"
)

// parentDir is the directory in which labs are created. Empty means os.TempDir.
var parentDir string

// UseMemory makes new labs store their data in /dev/shm if enough memory is free and TMPDIR is not
// set. On a busy disk, database queries can take seconds, which makes tests flaky.
func UseMemory() {
	const minFree = 8 << 30
	if ramdisk.Usable(minFree) && availableMemory() >= minFree {
		parentDir = ramdisk.Dir
	}
}

func availableMemory() uint64 {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	memory, err := proc.Meminfo()
	if err != nil || memory.MemAvailableBytes == nil {
		return 0
	}
	return *memory.MemAvailableBytes
}
