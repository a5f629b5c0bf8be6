package sandbox

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The test runs in a subprocess because a lowered hard limit cannot be restored.
func TestLimitCPUGrantsFullBudget(t *testing.T) {
	if os.Getenv("SANDBOX_TEST_CHILD") == "" {
		cmd := exec.Command("/proc/self/exe", "-test.run="+t.Name())
		cmd.Env = append(os.Environ(), "SANDBOX_TEST_CHILD=1")
		if output, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, output)
		}
		return
	}
	const hard = 100
	if err := unix.Setrlimit(unix.RLIMIT_CPU, &unix.Rlimit{Cur: hard, Max: hard}); err != nil {
		t.Fatal(err)
	}
	var used unix.Timespec
	for used.Nano() == 0 { // wait for the first timer tick
		if err := unix.ClockGettime(tickClock, &used); err != nil {
			t.Fatal(err)
		}
	}
	for budget, want := range map[time.Duration]time.Duration{
		10 * time.Second: time.Duration(used.Nano()) + 10*time.Second,
		time.Hour:        hard * time.Second,
	} {
		var limit unix.Rlimit
		if err := LimitCPU(budget); err != nil {
			t.Fatal(err)
		}
		if err := unix.Getrlimit(unix.RLIMIT_CPU, &limit); err != nil {
			t.Fatal(err)
		}
		if got := time.Duration(limit.Cur) * time.Second; got < want || got > want+2*time.Second || limit.Max != hard {
			t.Errorf("LimitCPU(%s): got limits %+v, want soft limit %s and an unchanged hard limit", budget, limit, want)
		}
	}
}
