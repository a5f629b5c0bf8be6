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
func thrifty(release func()) *time.Timer {
	debug.SetGCPercent(40)
	return time.AfterFunc(0, release)
}

// MemoryReleaser returns a function that returns the free part of the heap to the kernel and unmaps
// the clean pages of the binary, most of which were read only to initialize packages. Each call of
// it costs a garbage collection, and a minor fault for each page that is used again.
//
// MemoryReleaser reads /proc, so call it before entering a sandbox. The function needs no files.
func MemoryReleaser() (release func()) {
	clean := cleanMappings()
	return func() {
		debug.FreeOSMemory()
		for _, m := range clean {
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.from, m.to-m.from, unix.MADV_DONTNEED)
		}
	}
}

// mapping is a range of virtual addresses.
type mapping struct{ from, to uintptr }

// cleanMappings returns the read-only mappings of the program's own file. They stay at their
// addresses for the life of the process, unlike those of other files.
func cleanMappings() (clean []mapping) {
	self, _ := os.Readlink("/proc/self/exe") // on error, no mapping matches
	smaps, err := os.Open("/proc/self/smaps")
	if err != nil {
		return nil // it only takes more memory
	}
	defer smaps.Close()
	var m mapping
	program := false
	for lines := bufio.NewScanner(smaps); lines.Scan(); {
		words := strings.Fields(lines.Text())
		switch {
		case strings.Contains(words[0], "-"): // FROM-TO ALLOWED OFFSET DEVICE INODE PATH
			_, err := fmt.Sscanf(words[0], "%x-%x", &m.from, &m.to)
			program = err == nil && self != "" && strings.HasSuffix(lines.Text(), " "+self) && !strings.Contains(words[1], "w")
		case program && words[0] == "Anonymous:" && words[1] == "0": // else the loader changed it
			clean = append(clean, m)
		}
	}
	return clean
}
