package builds

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// The node's disks count as busy from busyFlushes per flushWindow.
	busyFlushes = 10
	flushWindow = time.Second

	// maxDirtySeconds bounds a throttled build's unwritten data, for which its cleanup has to wait.
	maxDirtySeconds = 2

	// Fields of a disk's stat file, see Documentation/block/stat.rst in Linux.
	writtenField   = 6
	writeTimeField = 7
	flushField     = 15
	sectorSize     = 512

	diskNameFields = 3 // precede the same fields in /proc/diskstats
)

// writeThrottle limits a build's write rate while other programs commit to the node's disks. Their
// fsync flushes a disk's whole write cache, so it waits for whatever the build has put there. I/O
// priorities cannot prevent that. The build itself never flushes.
//
// Kernels that lack a setting are left unthrottled.
type writeThrottle struct {
	cgroup *cgroup
	device string // the build's loop device
	marker string // a symlink to device while it is throttled, for clearThrottle after a crash
	rate   int64  // bytes per second

	windowStart time.Time
	flushes     int64           // the count at windowStart
	limited     map[string]bool // the cgroup files that hold the limit; nil while there is none

	measured time.Time
	written  int64 // bytes, at measured
	binding  bool  // the build wrote at about the limit before that
}

// run follows the disks until ctx ends, and then lifts the limit.
func (t *writeThrottle) run(ctx context.Context, report *throttleReport) {
	resetDevice(t.cgroup, t.device) // in case a crashed daemon's marker was deleted with its data
	defer t.lift()
	var requests requestSizer
	for ctx.Err() == nil {
		now := time.Now()
		t.update(now, countFlushes())
		stat := readKernelFile(deviceFile(t.device, "stat"))
		if requests.update(stat, t.limited != nil) {
			_ = writeValue(deviceFile(t.device, "queue/max_sectors_kb"), requests.kb)
		}
		report.observe(swarm.ThrottledDisk, t.holdsBack(now, stat), now)
		_ = sleep.For(ctx, monitorInterval)
	}
}

func (t *writeThrottle) update(now time.Time, flushes int64) {
	busy := !t.windowStart.IsZero() && flushes-t.flushes >= busyFlushes
	if busy || now.Sub(t.windowStart) >= flushWindow {
		t.windowStart, t.flushes = now, flushes
		if !busy {
			t.lift()
		}
	}
	if busy || t.limited != nil {
		t.apply()
	}
}

// holdsBack reports whether the limit slows the build down. Most builds write less than it allows.
func (t *writeThrottle) holdsBack(now time.Time, stat string) bool {
	if elapsed := now.Sub(t.measured); elapsed >= flushWindow {
		written := numberAt(stat, writtenField) * sectorSize
		t.binding = float64(written-t.written)/elapsed.Seconds() >= 0.8*float64(t.rate)
		t.measured, t.written = now, written
	}
	return t.binding && t.limited != nil
}

// apply also covers the steps that have started since the last call. It leaves existing limits alone,
// because rewriting one grants a new burst.
func (t *writeThrottle) apply() {
	if t.limited == nil {
		if os.Symlink(t.device, t.marker) != nil {
			return
		}
		t.limited = map[string]bool{}
		_ = writeValue(deviceFile(t.device, "bdi/max_bytes"), maxDirtySeconds*t.rate) // since Linux 6.2
		_ = writeValue(deviceFile(t.device, "bdi/strict_limit"), 1)
	}
	for _, file := range t.cgroup.writeLimitFiles() {
		if !t.limited[file] {
			t.limited[file] = true
			setWriteLimit(file, t.device, t.rate)
		}
	}
}

func (t *writeThrottle) lift() {
	if t.limited != nil {
		_ = clearThrottle(t.cgroup, t.marker) // Sweep tries again
		t.limited = nil
	}
}

// clearThrottle restores the loop device that marker names, if any. Its settings would otherwise apply
// to the next program that uses it.
func clearThrottle(c *cgroup, marker string) error {
	device, err := os.Readlink(marker)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	resetDevice(c, device)
	return os.Remove(marker)
}

func resetDevice(c *cgroup, device string) {
	for _, file := range c.writeLimitFiles() {
		setWriteLimit(file, device, 0)
	}
	_ = writeValue(deviceFile(device, "bdi/strict_limit"), 0)
	_ = writeValue(deviceFile(device, "bdi/max_ratio"), 100)
}

// writeLimitFiles lists the files that must hold a limit for it to cover the build. In version 1,
// limits are not inherited, and writeback belongs to the root.
func (c *cgroup) writeLimitFiles() []string {
	if c.unified {
		return []string{c.file("io.max")}
	}
	const name = "blkio.throttle.write_bps_device"
	return append(c.childFiles(name), filepath.Join(cgroupRoot, "blkio", name))
}

// setWriteLimit removes the limit if rate is 0.
func setWriteLimit(file, device string, rate int64) {
	limit := strconv.FormatInt(rate, 10)
	if filepath.Base(file) == "io.max" {
		if rate == 0 {
			limit = "max"
		}
		limit = "wbps=" + limit
	}
	number, _ := os.ReadFile(deviceFile(device, "dev"))
	_ = writeValue(file, fmt.Sprint(strings.TrimSpace(string(number)), " ", limit))
}

// countFlushes returns the number of cache flushes of all disks, which covers LVM, RAID, Btrfs and ZFS
// without resolving their devices.
func countFlushes() (total int64) {
	for line := range strings.Lines(readKernelFile("/proc/diskstats")) { // partitions count no flushes
		total += numberAt(line, diskNameFields+flushField)
	}
	return total
}

// numberAt returns 0 if the field is missing.
func numberAt(line string, field int) (n int64) {
	if fields := strings.Fields(line); len(fields) > field {
		n, _ = strconv.ParseInt(fields[field], 10, 64)
	}
	return n
}
