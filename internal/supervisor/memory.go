package supervisor

import (
	"bufio"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// rest is how long after a table nothing more is expected soon.
const rest = 2 * time.Second

// thrifty has a process that mostly waits keep little memory. The returned timer
// gives back what a table needed only while it was taken.
func thrifty() *time.Timer {
	debug.SetGCPercent(40)
	return time.AfterFunc(0, ReleaseMemory)
}

// ReleaseMemory returns the free part of the heap to the kernel and unmaps the clean pages of the
// binary. It costs a garbage collection, and a minor fault for each page that is used again.
func ReleaseMemory() {
	debug.FreeOSMemory()
	dropProgram()
}

// dropProgram lets go of the pages of the program's own file that were read so
// far, most of them to initialise packages that this process never uses. What is
// needed again comes from the file, which the daemon runs from as well.
func dropProgram() {
	mappings, err := os.Open("/proc/self/smaps")
	if err != nil {
		return // it only takes more memory
	}
	defer mappings.Close()
	var from, to uintptr
	program := false
	for lines := bufio.NewScanner(mappings); lines.Scan(); {
		words := strings.Fields(lines.Text())
		switch {
		case strings.Contains(words[0], "-"): // FROM-TO ALLOWED OFFSET DEVICE INODE PATH
			_, err := fmt.Sscanf(words[0], "%x-%x", &from, &to)
			program = err == nil && len(words) > 5 && strings.HasPrefix(words[5], "/") && !strings.Contains(words[1], "w")
		case program && words[0] == "Anonymous:" && words[1] == "0": // else the loader changed it
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_DONTNEED)
		}
	}
}
