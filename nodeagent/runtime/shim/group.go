package shim

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const groupRoot = "/sys/fs/cgroup"

// OOMKilled reports whether the kernel killed a process in the control group
// for lack of memory.
func OOMKilled(path string) bool { return OOMKills(path) > 0 }

// OOMKills returns how many processes in the control group the OOM killer has ended.
func OOMKills(path string) int {
	v1, v2 := filepath.Join(groupRoot, "memory", path, "memory.oom_control"), filepath.Join(groupRoot, path, "memory.events")
	return max(readOOMKills(v1), readOOMKills(v2))
}

// HostOOMKills returns how many processes the OOM killer has ended since the host booted.
func HostOOMKills() int { return readOOMKills("/proc/vmstat") }

// readOOMKills returns the oom_kill counter of a file, or 0 if it has none.
func readOOMKills(file string) int {
	text, _ := os.ReadFile(file) // it may be of the other cgroup version
	for line := range strings.Lines(string(text)) {
		if count, ok := strings.CutPrefix(line, "oom_kill "); ok {
			n, _ := strconv.Atoi(strings.TrimSpace(count))
			return n
		}
	}
	return 0
}

// KillGroup kills all that is in a control group and those below it, also what
// is frozen, and returns when nothing is left, or after a second: a process in
// the kernel dies when the kernel lets it.
func KillGroup(path string) {
	for range 100 {
		thaw(path)
		left := false
		for _, root := range []string{"pids", "freezer", ""} { // version 1 may lack either controller
			_ = filepath.WalkDir(filepath.Join(groupRoot, root, path), func(file string, entry fs.DirEntry, err error) error {
				if err == nil && entry.Name() == "cgroup.procs" {
					left = killListed(file) || left
				}
				return nil // what can't be read has gone
			})
		}
		if !left {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// thaw lets what is frozen in a control group go on, so that it can die. OCI
// runtimes freeze a group to kill what is in it, and may be killed meanwhile.
func thaw(path string) {
	for file, word := range map[string]string{
		filepath.Join(groupRoot, "freezer", path, "freezer.state"): "THAWED",
		filepath.Join(groupRoot, path, "cgroup.freeze"):            "0",
	} {
		if f, err := os.OpenFile(file, os.O_WRONLY, 0); err == nil { // else of the other version of control groups
			_, _ = f.WriteString(word)
			f.Close()
		}
	}
}

func killListed(file string) (any bool) {
	text, _ := os.ReadFile(file) // it may have gone
	for _, word := range strings.Fields(string(text)) {
		if pid, err := strconv.Atoi(word); err == nil && pid > 0 {
			any = unix.Kill(pid, unix.SIGKILL) == nil || any
		}
	}
	return any
}
