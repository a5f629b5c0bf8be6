package runtime

import (
	"cmp"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/swarm"
)

const cgroupRoot = "/sys/fs/cgroup"

// cgroupFiles reads the files of one cgroup below the hierarchies in root.
type cgroupFiles struct {
	root, path string
	v2         bool
}

func (c cgroupFiles) dir(controller string) string {
	if c.v2 {
		controller = ""
	}
	return filepath.Join(c.root, controller, c.path)
}

func (c cgroupFiles) read(controller, file string) []string {
	text, _ := os.ReadFile(filepath.Join(c.dir(controller), controller+"."+file)) // the host may lack the controller
	return strings.Fields(strings.ReplaceAll(string(text), "=", " "))
}

// memory returns the bytes in use without the caches, those caches, the limit or 0, and memory.stat.
// Unlike Docker, it leaves out active file pages too: a file becomes active by being read twice, and the kernel
// still drops it before it kills. tmpfs and shared memory are not on the file lists, so they count.
func (c cgroupFiles) memory() (used, cache, limit int64, stat []string) {
	usedFile, limitFile := "usage_in_bytes", "limit_in_bytes"
	if c.v2 {
		usedFile, limitFile = "current", "max"
	}
	used, limit = firstNumber(c.read("memory", usedFile)), firstNumber(c.read("memory", limitFile))
	if limit > math.MaxInt64-1<<20 { // version 1 shows no limit as the largest number of whole pages
		limit = 0
	}
	if used == 0 {
		return residentMemory(c.dir("cpuacct")), 0, limit, nil
	}
	stat = c.read("memory", "stat")
	used = min(used, firstNumber(c.read("memory", usedFile))) // the cache may grow or shrink between the reads
	cache = c.sum(stat, "inactive_file") + c.sum(stat, "active_file") + c.sum(stat, "slab_reclaimable")
	return max(used-cache, 0), cache, limit, stat
}

// sum returns an entry of memory.stat, including the cgroups that a container has created below its own.
func (c cgroupFiles) sum(stat []string, key string) int64 {
	if !c.v2 {
		key = "total_" + key
	}
	return sumOf(stat, key)
}

// faulted returns an upper bound on the memory that page faults have allocated so far.
func (c cgroupFiles) faulted(stat []string) int64 {
	page, huge := int64(os.Getpagesize()), stat
	if !c.v2 { // it counts huge pages only for the whole host
		text, _ := os.ReadFile("/proc/vmstat") // without it, huge pages count as small ones
		huge = strings.Fields(string(text))
	}
	hugePage := page / 8 * page // one page table of 8-byte entries
	return c.sum(stat, "pgfault")*page + sumOf(huge, "thp_fault_alloc")*hugePage
}

// cpu returns the CPU time. It reports false if the cgroup is gone.
func (c cgroupFiles) cpu() (used time.Duration, exists bool) {
	if c.v2 {
		stat := c.read("cpu", "stat")
		return time.Duration(sumOf(stat, "usage_usec")) * time.Microsecond, len(stat) > 0
	}
	nanoseconds := c.read("cpuacct", "usage")
	return time.Duration(firstNumber(nanoseconds)), len(nanoseconds) > 0
}

// measure reads the current usage of a cgroup. It reports false if the cgroup is gone.
func measure(root, path string, v2 bool) (u swarm.Usage, exists bool) {
	c := cgroupFiles{root, path, v2}
	u.CPU, exists = c.cpu()
	u.Memory, _, u.MemoryLimit, _ = c.memory()
	u.Pids = firstNumber(c.read("pids", "current"))
	if v2 {
		disks := c.read("io", "stat")
		u.Read, u.Written = sumOf(disks, "rbytes"), sumOf(disks, "wbytes")
	} else {
		disks := c.read("blkio", "throttle.io_service_bytes")
		u.Read, u.Written = sumOf(disks, "Read"), sumOf(disks, "Write")
	}
	return u, exists
}

// readCounters reads what the usage history records of a cgroup. It reports false if the cgroup is gone.
// Every container is read a few times per minute, so only the necessary files are.
func readCounters(root, path string, v2 bool) (t usage.Task, exists bool) {
	c := cgroupFiles{root, path, v2}
	peakFile, eventsFile := "max_usage_in_bytes", "oom_control"
	if v2 {
		peakFile, eventsFile = "peak", "events" // memory.peak needs Linux 5.19
	}
	events := c.read("memory", eventsFile)
	t.HighWater, t.OOMKills = firstNumber(c.read("memory", peakFile)), sumOf(events, "oom_kill")
	var memory []string // read after the mark, so that Cache covers the cache in it
	t.Memory, t.Cache, t.Limit, memory = c.memory()
	if t.HighWater == 0 && sumOf(events, "oom") > 0 { // it has reached its limit
		t.HighWater = t.Limit
	}
	t.Faulted = c.faulted(memory)
	stat := c.read("cpu", "stat")
	t.Periods, t.Throttled = sumOf(stat, "nr_periods"), sumOf(stat, "nr_throttled")
	t.CPU, exists = c.cpu() // last, so that a cgroup that goes meanwhile gives no partial result
	return t, exists
}

// Counters returns the counters of a running container, or the final ones of a container that has ended.
func (r *Runtime) Counters(id swarm.TaskID) (usage.Task, bool) {
	l, err := r.alive(id)
	if err != nil || l.task == nil {
		return usage.Task{}, false
	}
	if l.over() {
		return l.final, true
	}
	task, exists := readCounters(cgroupRoot, r.cgroup(containerID(id)), unified())
	task.Received, task.Sent = traffic(int(l.task.Pid()))
	return task, exists
}

// firstNumber returns 0 if there is no field, or if it is a word such as "max".
func firstNumber(fields []string) int64 {
	n, _ := strconv.ParseInt(cmp.Or(fields...), 10, 64)
	return n
}

// sumOf adds up the numbers that follow a key, which I/O statistics repeat for each device.
func sumOf(fields []string, key string) (sum int64) {
	for i, field := range fields {
		if field == key {
			sum += firstNumber(fields[i+1:])
		}
	}
	return sum
}
