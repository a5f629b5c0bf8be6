package builds

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"
)

const (
	// minCPUShare is the part of the node's CPUs that a build gets if nothing is idle. Without it,
	// the fix for a service that spins could never be built.
	minCPUShare = 0.1

	cpuPeriod         = 20 * time.Millisecond // short, so that a quota is not spent in long bursts
	cpuSampleInterval = 500 * time.Millisecond
	clockTick         = 10 * time.Millisecond // USER_HZ, the unit of /proc/stat
)

type cpuPriority struct{ idle, weight, shares int }

var (
	idlePriority   = cpuPriority{idle: 1, weight: 1, shares: 2}
	normalPriority = cpuPriority{idle: 0, weight: 100, shares: 1024}
)

// setCPU sets the priority and a quota of cpus, or none if that is 0.
func (c *cgroup) setCPU(p cpuPriority, cpus float64) error {
	period := cpuPeriod.Microseconds()
	var quota any = int64(cpus * float64(period))
	c.prefer("cpu.idle", 0)            // the weight of an idle cgroup cannot be set
	defer c.prefer("cpu.idle", p.idle) // since Linux 5.15
	if c.unified {
		if cpus == 0 {
			quota = "max"
		}
		return errors.Join(c.set("cpu.weight", p.weight), c.set("cpu.max", fmt.Sprintf("%v %d", quota, period)))
	}
	if cpus == 0 {
		quota = -1
	}
	return errors.Join(c.set("cpu.shares", p.shares), c.set("cpu.cfs_period_us", period), c.set("cpu.cfs_quota_us", quota))
}

// spareTime returns the time of the build's CPUs that was idle or went to the build.
func (c *cgroup) spareTime() time.Duration {
	var idleTicks time.Duration
	stat, _ := os.ReadFile("/proc/stat") // else the node counts as busy
	for _, cpu := range c.cpus {
		var user, nice, system, idle, iowait time.Duration
		_, fields, _ := bytes.Cut(stat, fmt.Appendf(nil, "\ncpu%d ", cpu))
		_, _ = fmt.Fscan(bytes.NewReader(fields), &user, &nice, &system, &idle, &iowait)
		idleTicks += idle + iowait
	}
	used := time.Duration(readValue(c.file("cpuacct.usage"), ""))
	if c.unified {
		used = time.Duration(readValue(c.file("cpu.stat"), "usage_usec ")) * time.Microsecond
	}
	return idleTicks*clockTick + used
}

// starvationGuard switches a build between idle priority and a quota of minCPUShare at normal priority.
type starvationGuard struct {
	cgroup *cgroup
	limit  float64 // CPUs; 0 means none

	active  bool
	sampled time.Time
	spare   time.Duration
}

func (g *starvationGuard) update(now time.Time) error {
	elapsed, first, before := now.Sub(g.sampled), g.sampled.IsZero(), g.spare
	if elapsed < cpuSampleInterval {
		return nil
	}
	g.sampled, g.spare = now, g.cgroup.spareTime()
	spare, floor := float64(g.spare-before)/float64(elapsed), minCPUShare*float64(runtime.NumCPU())
	if g.limit > 0 {
		floor = min(floor, g.limit)
	}
	switch {
	case !first && !g.active && spare < floor:
		g.active = true
		return g.cgroup.setCPU(normalPriority, floor)
	case g.active && spare > 2*floor:
		g.active = false
		return g.cgroup.setCPU(idlePriority, g.limit)
	}
	return nil
}
