package builds

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

func newTestThrottle(t *testing.T) (*writeThrottle, *disk) {
	needRoot(t)
	dir := t.TempDir()
	must(t, formatDisk(t.Context(), filepath.Join(dir, "disk"), 64<<20))
	d, err := mountDisk(filepath.Join(dir, "disk"))
	must(t, err)
	c := newCgroup(fmt.Sprint("/gitswarm-test-throttle-", os.Getpid()))
	throttle := &writeThrottle{cgroup: c, device: d.device, marker: filepath.Join(dir, "throttled"), rate: 1 << 20}
	t.Cleanup(func() {
		throttle.lift()
		must(t, errors.Join(d.unmount(), c.remove()))
	})
	must(t, c.create(limits{memory: 256 << 20, pids: 100}))
	if _, err := os.Stat(c.writeLimitFiles()[0]); err != nil {
		t.Skip("the kernel cannot throttle I/O:", err)
	}
	resetDevice(c, d.device)
	return throttle, d
}

// kernelLimits returns what the kernel holds for the build's loop device.
func kernelLimits(t *testing.T, throttle *writeThrottle) (found []string) {
	number, err := os.ReadFile(deviceFile(throttle.device, "dev"))
	must(t, err)
	for _, file := range throttle.cgroup.writeLimitFiles() {
		text, err := os.ReadFile(file)
		must(t, err)
		if strings.Contains("\n"+string(text), "\n"+strings.TrimSpace(string(number))+" ") {
			found = append(found, file)
		}
	}
	if file := deviceFile(throttle.device, "bdi/strict_limit"); readValue(file, "") != 0 {
		found = append(found, file)
	}
	return found
}

func TestWritesAreThrottledOnlyWhileOthersFlush(t *testing.T) {
	throttle, _ := newTestThrottle(t)
	start := time.Now()
	for _, step := range []struct {
		at      time.Duration
		flushes int64
		want    bool
	}{
		{0, 5000, false},
		{time.Second, 5009, false},
		{1500 * time.Millisecond, 5018, false},
		{1600 * time.Millisecond, 5019, true},
		{2500 * time.Millisecond, 5019, true},
		{2600 * time.Millisecond, 5028, false},
		{2700 * time.Millisecond, 5100, true},
	} {
		throttle.update(start.Add(step.at), step.flushes)
		if got := kernelLimits(t, throttle); (len(got) > 0) != step.want {
			t.Fatalf("at %s: limits in %q, want throttled = %t", step.at, got, step.want)
		}
	}
}

// A slow machine can only make the writes take longer.
func TestThrottleCoversWritebackAndDirectWrites(t *testing.T) {
	t.Parallel()
	throttle, d := newTestThrottle(t)
	// Only the root of a hierarchy has this file.
	if _, err := os.Stat(filepath.Join(cgroupRoot, "blkio", "release_agent")); err != nil && !throttle.cgroup.unified {
		t.Skip("cgroup v1 limits writeback only in the root cgroup, which a container cannot reach")
	}
	throttle.apply()
	for _, mode := range []string{"oflag=direct of=direct", "of=buffered && sync -f ."} {
		step := exec.Command("sh", "-ec", "read go; dd if=/dev/zero bs=64K count=32 "+mode)
		step.Dir = fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), d.dir.Fd())
		stdin, err := step.StdinPipe()
		must(t, err)
		must(t, step.Start())
		must(t, throttle.cgroup.add(step.Process.Pid))
		start := time.Now()
		fmt.Fprintln(stdin)
		must(t, step.Wait())
		if took := time.Since(start); took < time.Second {
			t.Errorf("%s: wrote 2 MiB in %s at a limit of 1 MiB/s", mode, took)
		}
	}
}

func TestThrottleOfACrashedDaemonIsCleared(t *testing.T) {
	throttle, _ := newTestThrottle(t)
	throttle.apply()
	must(t, clearThrottle(newCgroup(throttle.cgroup.path), throttle.marker))
	if got := kernelLimits(t, throttle); len(got) > 0 {
		t.Errorf("limits remain in %q", got)
	}
}

func TestFlushesAreCounted(t *testing.T) {
	_, d := newTestThrottle(t)
	device, err := os.OpenFile(d.device, os.O_RDONLY, 0)
	must(t, err)
	defer device.Close()
	before := countFlushes()
	for range busyFlushes {
		must(t, device.Sync())
	}
	if got := countFlushes() - before; got < busyFlushes {
		t.Errorf("counted %d of %d flushes", got, busyFlushes)
	}
}

// The daemon polls at its own priority, so each read adds to the latency of services.
func TestFlushesOfAllDisksAreReadAtOnce(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	reads := func(f func()) int64 {
		before := readValue("/proc/thread-self/io", "syscr:")
		f()
		return readValue("/proc/thread-self/io", "syscr:") - before
	}
	oneFile := reads(func() { readKernelFile("/proc/diskstats") })
	if got := reads(func() { countFlushes() }); got > 2*oneFile { // the file may have grown
		t.Errorf("counting flushes took %d reads, want about the %d of one file", got, oneFile)
	}
}
