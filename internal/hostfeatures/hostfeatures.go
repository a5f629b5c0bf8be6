// Package hostfeatures detects what the kernel withholds from this host's containers. It only reads:
// the runtime adapts containers to the result, and the doctor reports it.
package hostfeatures

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// The cgroup controllers that enforce the limits of containers, as cgroup v2 names them.
const (
	CPU    = "cpu"
	CPUSet = "cpuset"
	IO     = "io"
	Memory = "memory"
	Pids   = "pids"
)

// MissingControllers returns the controllers that are disabled, not mounted or not delegated, sorted.
func MissingControllers() []string { return missingControllers("/sys/fs/cgroup") }

func missingControllers(root string) []string {
	listed, err := os.ReadFile(filepath.Join(root, "cgroup.controllers"))
	unified := err == nil
	return slices.DeleteFunc([]string{CPU, CPUSet, IO, Memory, Pids}, func(name string) bool {
		if unified {
			return slices.Contains(strings.Fields(string(listed)), name)
		}
		if name == IO {
			name = "blkio"
		}
		_, err := os.Stat(filepath.Join(root, name, "cgroup.procs"))
		return err == nil
	})
}

// allIDs is the number of IDs in the initial user namespace.
const allIDs = 1<<32 - 1

// Unprivileged reports whether this process is in a user namespace, as in an unprivileged LXC container.
// Root then has no power over devices, and cannot raise its own limits.
func Unprivileged() bool { return MaxGroupID() < allIDs-1 }

// MaxGroupID returns the highest ID such that it and all lower group IDs exist in this user namespace.
var MaxGroupID = sync.OnceValue(func() uint32 {
	text, err := os.ReadFile("/proc/self/gid_map")
	if err != nil { // a kernel without user namespaces
		return allIDs - 1
	}
	return maxID(string(text))
})

// maxID returns the end of the range that starts at 0, in an ID map as user_namespaces(7) describes it.
// Later ranges do not count, because the kernel compares IDs after it has mapped them.
func maxID(idMap string) uint32 {
	for line := range strings.Lines(idMap) {
		if fields := strings.Fields(line); len(fields) == 3 && fields[0] == "0" {
			count, _ := strconv.ParseUint(fields[2], 10, 32) // the kernel writes a positive number
			return uint32(max(count, 1) - 1)
		}
	}
	return 0
}
