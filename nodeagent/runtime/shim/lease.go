package shim

import (
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
)

// A lease is a file that holds the LeaseClock reading until which a container may run. The daemon
// extends it and the shim enforces it, so the container is also killed if the daemon is dead or hangs.

// leaseCheckInterval limits how late an expiry is noticed. A single timer would not do, because
// Go's timers stop while the machine is suspended.
const leaseCheckInterval = 250 * time.Millisecond

// LeaseClock returns the time since boot. It includes suspension, and cannot be set.
func LeaseClock() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) // supported since Linux 2.6.39
	return time.Duration(now.Nano())
}

// WriteLease lets a container run until LeaseClock reaches expiry.
func WriteLease(path string, expiry time.Duration) error {
	return atomicfile.Write(path, strconv.AppendInt(nil, int64(expiry), 10), atomicfile.Options{NoSync: true})
}

// readLease returns the expiry of a lease, or 0 if it cannot be read.
func readLease(path string) time.Duration {
	data, _ := os.ReadFile(path)
	expiry, _ := strconv.ParseInt(string(data), 10, 64)
	return time.Duration(expiry)
}

// enforceLease kills the container when its lease expires, and returns when the container has ended.
func (c *container) enforceLease(expiry time.Duration) {
	tick := time.NewTicker(leaseCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-c.first.ended:
			return
		case <-tick.C:
		}
		expiry = max(expiry, readLease(c.work.Lease))
		if c.fenced.Load() || LeaseClock() >= expiry {
			c.fenced.Store(true)
			KillGroup(c.work.Cgroup)
		}
	}
}
