package harness

import (
	"fmt"
	"os"
	"time"
)

// AwaitIdle waits until the machine is idle, so that one side's cleanup does not slow the other side's
// measurement. Removing 100 containers takes seconds. On a busy machine, it gives up.
func AwaitIdle() {
	const window, maxBusy, attempts = 500 * time.Millisecond, 70 * time.Millisecond, 20
	for range attempts {
		before := BusyTime()
		if time.Sleep(window); BusyTime()-before <= maxBusy {
			return
		}
	}
	fmt.Fprintln(os.Stderr, "the machine is not idle")
}

// BusyTime returns how long all CPUs together have worked or waited for a disk.
func BusyTime() time.Duration {
	const tick = 10 * time.Millisecond // USER_HZ
	var user, nice, system, idle, iowait time.Duration
	stat, _ := os.ReadFile("/proc/stat") // without it, the machine counts as idle
	_, _ = fmt.Sscanf(string(stat), "cpu %d %d %d %d %d", &user, &nice, &system, &idle, &iowait)
	return (user + nice + system + iowait) * tick
}
