package runtime

import (
	"cmp"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// measure reads the usage of a cgroup below the hierarchies in root. It reports false if the cgroup is
// gone. Every container is measured a few times per minute, so only the necessary files are read.
func measure(root, path string, v2 bool) (u swarm.Usage, exists bool) {
	dir := func(controller string) string {
		if v2 {
			controller = ""
		}
		return filepath.Join(root, controller, path)
	}
	read := func(controller, file string) []string {
		text, _ := os.ReadFile(filepath.Join(dir(controller), controller+"."+file)) // the host may lack the controller
		return strings.Fields(strings.ReplaceAll(string(text), "=", " "))
	}
	var cpu, disks []string
	var memory, inactive int64
	if v2 {
		cpu, disks = read("cpu", "stat"), read("io", "stat")
		u.CPU = time.Duration(sumOf(cpu, "usage_usec")) * time.Microsecond
		memory, u.MemoryLimit = firstNumber(read("memory", "current")), firstNumber(read("memory", "max"))
		inactive = sumOf(read("memory", "stat"), "inactive_file")
		u.Read, u.Written = sumOf(disks, "rbytes"), sumOf(disks, "wbytes")
	} else {
		cpu, disks = read("cpuacct", "usage"), read("blkio", "throttle.io_service_bytes")
		u.CPU = time.Duration(firstNumber(cpu))
		memory, u.MemoryLimit = firstNumber(read("memory", "usage_in_bytes")), firstNumber(read("memory", "limit_in_bytes"))
		inactive = sumOf(read("memory", "stat"), "total_inactive_file")
		u.Read, u.Written = sumOf(disks, "Read"), sumOf(disks, "Write")
	}
	if u.Memory = max(memory-inactive, 0); memory == 0 {
		u.Memory = residentMemory(dir("cpuacct"))
	}
	if u.MemoryLimit > math.MaxInt64-1<<20 { // version 1 shows no limit as the largest number of whole pages
		u.MemoryLimit = 0
	}
	u.Pids = firstNumber(read("pids", "current"))
	return u, len(cpu) > 0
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
