//go:build unix

package contexts

import (
	"os"
	"syscall"
)

// lock locks dir until it is closed. NFS cannot lock directories, so there the last writer wins.
func lock(dir *os.File) { _ = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX) }
