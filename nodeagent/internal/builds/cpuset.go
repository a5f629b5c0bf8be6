package builds

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// nodeCPUs returns the numbers of the CPUs on which the daemon may run.
func nodeCPUs() (cpus []int, err error) {
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(os.Getpid(), &set); err != nil {
		return nil, fmt.Errorf("list the CPUs: %w", err)
	}
	for cpu := 0; len(cpus) < set.Count(); cpu++ {
		if set.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	return cpus, nil
}

// buildCPUs leaves out the first CPU, unless the quota needs it. Idle priority alone is not enough:
// a service that wakes up has to wait for a build that is inside the kernel, such as in a page fault.
func buildCPUs(all []int, quota float64) []int {
	if len(all) <= max(1, int(math.Ceil(quota))) {
		return all
	}
	return all[1:]
}

// restrictCPUs uses a cpuset because OCI runtimes reset the CPU affinity of the steps.
func (c *cgroup) restrictCPUs(quota float64) (err error) {
	if c.cpus, err = nodeCPUs(); err != nil || !hasController("cpuset") {
		return err
	}
	c.cpus = buildCPUs(c.cpus, quota)
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(c.cpus), "[]"), " ", ",")
	if c.unified {
		return c.set("cpuset.cpus", list)
	}
	// In version 1, a cgroup inherits nothing and accepts no process until both files are set.
	mems, err := os.ReadFile(cgroupRoot + "/cpuset/cpuset.mems")
	for _, dir := range []string{c.dir("cpuset"), filepath.Join(c.dir("cpuset"), builderLeaf)} {
		err = errors.Join(err, writeValue(dir+"/cpuset.mems", string(mems)), writeValue(dir+"/cpuset.cpus", list))
	}
	return err
}
