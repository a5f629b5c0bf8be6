package runtime

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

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
		usage, ok := measure(cgroupRoot, r.cgroup(containerID(id)), unified())
		if !ok {
			continue // it ended just now
		}
		usage.Task, usage.At = id, time.Now()
		usage.Received, usage.Sent = traffic(int(l.task.Pid()))
		usage.Empty = r.emptyVolumes(containerID(id))
		all = append(all, usage)
	}
	return all, nil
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

// traffic sums the bytes of a process's network interfaces but loopback. Like Docker, it reports none for a
// process on the host's network, whose interfaces count the traffic of the whole node.
func traffic(pid int) (received, sent int64) {
	dir := "/proc/" + strconv.Itoa(pid)
	own, _ := os.Readlink(dir + "/ns/net") // the process may have ended
	if host, err := os.Readlink("/proc/thread-self/ns/net"); err == nil && own == host {
		return 0, 0
	}
	f, err := os.Open(dir + "/net/dev")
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
