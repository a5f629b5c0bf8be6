package runtime

import (
	"bytes"
	"os"
	"strconv"
)

// spareProcesses is how many a probe may need: its parent's threads, a shell and a pipeline.
const spareProcesses = 32

// lacksProcesses reports whether the host has all but reached a limit on processes that its containers share. A
// probe that starts may then still fail, because it cannot start others.
func lacksProcesses() bool {
	number := func(file string) (int, bool) {
		text, _ := os.ReadFile(file) // a missing file is no limit, and neither is "max"
		if _, total, isLoad := bytes.Cut(text, []byte("/")); isLoad {
			text, _, _ = bytes.Cut(total, []byte(" "))
		}
		n, err := strconv.Atoi(string(bytes.TrimSpace(text)))
		return n, err == nil
	}
	for _, files := range [][2]string{
		{"/proc/loadavg", "/proc/sys/kernel/pid_max"},
		{"/proc/loadavg", "/proc/sys/kernel/threads-max"},
		{"/sys/fs/cgroup/pids.current", "/sys/fs/cgroup/pids.max"}, // of a host that is itself a container
		{"/sys/fs/cgroup/pids/pids.current", "/sys/fs/cgroup/pids/pids.max"},
	} {
		used, _ := number(files[0])
		if limit, limited := number(files[1]); limited && used+spareProcesses > limit {
			return true
		}
	}
	return false
}
