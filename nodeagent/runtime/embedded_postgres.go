package runtime

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// PostgresDirs returns the data directories of the PostgreSQL servers that run in a container, as it sees them.
// A server's processes have that directory as their working directory.
func (r *Runtime) PostgresDirs(id swarm.TaskID) (dirs []string) {
	hierarchy := cgroupRoot
	if !unified() {
		hierarchy = filepath.Join(cgroupRoot, "freezer")
	}
	pids, _ := os.ReadFile(filepath.Join(hierarchy, r.cgroup(containerID(id)), "cgroup.procs")) // the container may have ended
	for pid := range strings.FieldsSeq(string(pids)) {
		process := filepath.Join("/proc", pid)
		name, _ := os.ReadFile(filepath.Join(process, "comm")) // and so may the process
		if string(name) != "postgres\n" && string(name) != "postmaster\n" {
			continue
		}
		dir, err := os.Readlink(filepath.Join(process, "cwd"))
		if _, missing := os.Lstat(filepath.Join(process, "cwd", "postmaster.pid")); err == nil && missing == nil && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}
