package runtime

import (
	"bufio"
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/cgroups/v3/cgroup1"
	"github.com/containerd/cgroups/v3/cgroup2"

	"github.com/gitswarm/gitswarm/swarm"
)

// Usage gives what each of the tasks that run consumes, in the order asked;
// tasks that do not run are left out.
func (r *Runtime) Usage(ctx context.Context, ids []swarm.TaskID) ([]swarm.Usage, error) {
	var all []swarm.Usage
	for _, id := range ids {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("measure usage: %w", ctx.Err())
		}
		l, err := r.alive(id)
		if err != nil || l.over() || l.task == nil {
			continue
		}
		usage, ok := measure(r.cgroup(containerID(id)))
		if !ok {
			continue // it ended just now
		}
		usage.Task, usage.At = id, time.Now()
		usage.Received, usage.Sent = traffic(int(l.task.Pid()))
		usage.Empty, usage.Modified = r.emptyVolumes(containerID(id)), r.writtenFile(containerID(id))
		all = append(all, usage)
	}
	return all, nil
}

// measure reads a control group.
func measure(path string) (swarm.Usage, bool) {
	if unified() {
		return measureUnified(path)
	}
	group, err := cgroup1.Load(cgroup1.StaticPath(path))
	if err != nil {
		return swarm.Usage{}, false
	}
	stat, err := group.Stat(cgroup1.IgnoreNotExist)
	if err != nil || stat.GetCPU().GetUsage() == nil {
		return swarm.Usage{}, false
	}
	usage := swarm.Usage{CPU: time.Duration(stat.CPU.Usage.Total)}
	if memory := stat.GetMemory().GetUsage(); memory != nil {
		usage.Memory = int64(memory.Usage - min(memory.Usage, stat.Memory.TotalInactiveFile))
		usage.MemoryLimit = limit(memory.Limit)
	} else {
		usage.Memory = residentMemory(filepath.Join("/sys/fs/cgroup/cpuacct", path))
	}
	if stat.Pids != nil {
		usage.Pids = int64(stat.Pids.Current)
	}
	for _, entry := range stat.GetBlkio().GetIoServiceBytesRecursive() {
		switch strings.ToLower(entry.Op) {
		case "read":
			usage.Read += int64(entry.Value)
		case "write":
			usage.Written += int64(entry.Value)
		}
	}
	return usage, true
}

func measureUnified(path string) (swarm.Usage, bool) {
	group, err := cgroup2.Load(path)
	if err != nil {
		return swarm.Usage{}, false
	}
	stat, err := group.Stat()
	if err != nil || stat.CPU == nil {
		return swarm.Usage{}, false
	}
	usage := swarm.Usage{CPU: time.Duration(stat.CPU.UsageUsec) * time.Microsecond}
	if memory := stat.GetMemory(); memory.GetUsage() > 0 {
		usage.Memory = int64(memory.Usage - min(memory.Usage, memory.InactiveFile))
		usage.MemoryLimit = limit(memory.UsageLimit)
	} else {
		usage.Memory = residentMemory(filepath.Join("/sys/fs/cgroup", path))
	}
	if stat.Pids != nil {
		usage.Pids = int64(stat.Pids.Current)
	}
	for _, device := range stat.GetIo().GetUsage() {
		usage.Read += int64(device.Rbytes)
		usage.Written += int64(device.Wbytes)
	}
	return usage, true
}

// residentMemory sums the resident set sizes of a cgroup's processes, for a host without the memory
// controller. A page that processes share counts once for each.
func residentMemory(dir string) (bytes int64) {
	pids, _ := os.ReadFile(filepath.Join(dir, "cgroup.procs")) // the container may have ended
	for pid := range strings.FieldsSeq(string(pids)) {
		statm, _ := os.ReadFile("/proc/" + pid + "/statm") // likewise
		if fields := strings.Fields(string(statm)); len(fields) > 1 {
			pages, _ := strconv.ParseInt(fields[1], 10, 64) // proc(5): a number
			bytes += pages * int64(os.Getpagesize())
		}
	}
	return bytes
}

// limit is 0 for what the kernel writes where there is none: the largest
// number of whole pages.
func limit(bytes uint64) int64 {
	if bytes > math.MaxInt64-1<<20 {
		return 0
	}
	return int64(bytes)
}

// traffic sums the bytes of a process's network interfaces but loopback.
func traffic(pid int) (received, sent int64) {
	f, err := os.Open("/proc/" + strconv.Itoa(pid) + "/net/dev")
	if err != nil {
		return 0, 0
	}
	defer f.Close()
	for scanner := bufio.NewScanner(f); scanner.Scan(); {
		name, counters, ok := strings.Cut(scanner.Text(), ":")
		fields := strings.Fields(counters)
		if !ok || len(fields) < 9 || strings.TrimSpace(name) == "lo" {
			continue
		}
		in, _ := strconv.ParseInt(fields[0], 10, 64) // proc(5): numbers
		out, _ := strconv.ParseInt(fields[8], 10, 64)
		received, sent = received+in, sent+out
	}
	return received, sent
}
