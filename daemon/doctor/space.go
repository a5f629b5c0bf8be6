package doctor

import (
	"github.com/gitswarm/gitswarm/daemon/internal/pressure"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"golang.org/x/sys/unix"
)

// LowSpace returns a warning if the file system that holds dir is low on space or inodes. Otherwise
// it returns "". The amount in the warning changes only when the free space halves. The warning is
// part of the node's description, so every change costs a Raft write.
func LowSpace(dir string) string {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return "" // `gitswarm doctor` reports the error
	}
	return lowSpaceMessage(dir, int64(fs.Bavail)*fs.Bsize, int64(fs.Ffree), int64(fs.Files))
}

func lowSpaceMessage(dir string, free, inodes, allInodes int64) string {
	if pressure.LowInodes(inodes, allInodes) {
		return "almost no inodes are free on " + dir
	}
	threshold := int64(leastFreeBytes)
	if free >= threshold {
		return ""
	}
	for threshold/2 > free && threshold > 1<<20 {
		threshold /= 2
	}
	return "less than " + bytesize.Text(threshold) + " free on " + dir
}
