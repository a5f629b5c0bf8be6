package console

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// pipeHasInput reports whether a pipe holds data, or is the standard output of a process, such as a
// slow command earlier in a pipeline.
func pipeHasInput(file *os.File, info fs.FileInfo) bool {
	if unread, err := unix.IoctlGetInt(int(file.Fd()), unix.TIOCINQ); err == nil && unread > 0 {
		return true
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return false
	}
	pipe := fmt.Sprintf("pipe:[%d]", stat.Ino)
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	return slices.ContainsFunc(processes, func(process string) bool {
		stdout, _ := os.Readlink(process + "/fd/1") // fails for other users' processes
		return stdout == pipe
	})
}
