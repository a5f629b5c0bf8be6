package builds

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	minBytes    = 64 << 20 // of memory and of disk space, below which no build starts
	comfortDisk = 2 << 30  // caches are evicted to give a build this much

	buildOnOther = "build on other nodes with `gitswarm cluster set --build-nodes LABEL`"
)

// capacity is what a node has, in bytes.
type capacity struct{ memory, freeMemory, disk, freeDisk int64 }

func readCapacity(dir string) capacity {
	c, info := readDiskCapacity(dir), readKernelFile("/proc/meminfo")
	c.memory, c.freeMemory = findValue(info, "MemTotal:")<<10, findValue(info, "MemAvailable:")<<10
	return c
}

// readDiskCapacity leaves out the memory.
func readDiskCapacity(dir string) capacity {
	var stat unix.Statfs_t
	_ = unix.Statfs(dir, &stat) // an unreadable disk has no room
	return capacity{disk: int64(stat.Blocks) * stat.Bsize, freeDisk: int64(stat.Bavail) * stat.Bsize}
}

// diskReserve is the free space that builds leave for volumes, logs and the Raft log.
func (c capacity) diskReserve() int64 { return min(max(c.disk/10, 1<<30), 5<<30) }

func (c capacity) spareDisk() int64 { return max(c.freeDisk-c.diskReserve(), 0) }

// limits are the settings, reduced to what the node can spare.
type limits struct {
	cpus               float64
	memory, disk, pids int64
	lowMemory, lowDisk bool // the node is the limit, not the setting
}

func limitsFor(s swarm.BuildSettings, node capacity) limits {
	memory := cmp.Or(s.Memory, node.memory/2)
	l := limits{
		cpus: float64(s.NanoCPUs) / 1e9, pids: s.Pids,
		memory: min(memory, node.freeMemory/10*9), disk: min(s.Disk, node.spareDisk()),
	}
	l.lowMemory, l.lowDisk = l.memory < memory, l.disk < s.Disk
	return l
}

// check refuses to start on a node that has nothing to spare. Another node may do better.
func (l limits) check() error {
	switch {
	case l.memory < minBytes:
		return failure(buildproto.Internal, "the node is too low on memory to build: stop some containers, or "+buildOnOther)
	case l.disk < minBytes:
		return lowDiskFailure()
	}
	return nil
}

func lowDiskFailure() error {
	return failure(buildproto.Internal, "the node is too low on disk space to build: run `gitswarm image prune`, or "+buildOnOther)
}

func (l limits) memoryFailure() error {
	size := bytesize.Text(l.memory)
	if l.lowMemory {
		return failure(wire.BuildOutOfMemory, "the build needs more than the %s of memory that the node can spare: add memory, or "+buildOnOther, size)
	}
	return failure(wire.BuildOutOfMemory, "the build exceeded its memory limit of %s: "+
		"raise it with `gitswarm cluster set --build-memory SIZE`", size)
}

func (l limits) diskFailure() error {
	size := bytesize.Text(l.disk)
	if l.lowDisk {
		return failure(buildproto.DiskFull, "the build needs more than the %s of disk space that the node can spare: free some, or "+buildOnOther, size)
	}
	return failure(buildproto.DiskFull, "the build exceeded its disk limit of %s: "+
		"raise it with `gitswarm cluster set --build-disk SIZE`", size)
}

func (l limits) pidsFailure() error {
	return failure(wire.BuildOutOfPids, "the build reached its limit of %d processes and threads: "+
		"raise it with `gitswarm cluster set --build-pids NUMBER`", l.pids)
}

func timeoutFailure(limit time.Duration) error {
	return failure(wire.BuildTimedOut, "the build exceeded its time limit of %s: "+
		"raise it with `gitswarm cluster set --build-timeout %s`", limit, min(2*limit, 24*time.Hour))
}

func failure(code buildproto.FailureCode, format string, args ...any) error {
	return &buildproto.Failure{Code: code, Message: strings.ToValidUTF8(fmt.Sprintf(format, args...), "?")}
}
