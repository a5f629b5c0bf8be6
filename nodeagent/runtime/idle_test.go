package runtime

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"
)

// Limits on the daemon's resources for each idle container.
//
// The container needs three goroutines, all of them blocked. One waits for the exit, one reads the
// shim's connection and one reads the shim's log.
//
// It needs three file descriptors: one for the shim's connection and two that containerd uses for
// the shim's log.
const (
	idleGoroutines = 3
	idleFiles      = 3
)

// resourceCounts is a snapshot of this process's resource usage.
type resourceCounts struct{ goroutines, threads, files int }

func countResources(t *testing.T) resourceCounts {
	t.Helper()
	files, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	stacks := make([]byte, 16<<20)
	text := string(stacks[:runtime.Stack(stacks, true)])
	return resourceCounts{
		goroutines: strings.Count("\n"+text, "\ngoroutine "),
		threads:    strings.Count(text, " [syscall"), // each blocking system call occupies a thread
		files:      len(files),
	}
}

func TestIdleContainerResourceBudget(t *testing.T) {
	r := shared.open(t)
	spec := tinySpec(t)
	start(t, Container{ID: named(t, "first").ID, Service: "rest/first", Slot: 1, SpecDigest: "sha256:00", Spec: spec}) // warm up shared resources
	before := countResources(t)

	const count = 20
	var group errgroup.Group
	group.SetLimit(4)
	for i := range count {
		c := named(t, fmt.Sprintf("web%d", i))
		c.Spec = spec
		group.Go(func() error {
			if err := r.Create(t.Context(), c); err != nil {
				return err
			}
			_, err := r.Start(t.Context(), c.ID)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}

	err := eventually(func() error { // resources used during startup are released shortly after
		now := countResources(t)
		if now.goroutines-before.goroutines > count*idleGoroutines+count/2 || now.threads-before.threads > count/2 || now.files-before.files > count*idleFiles+count/2 {
			return fmt.Errorf("%d containers increased usage from %+v to %+v", count, before, now)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// TestExitedShimLeavesNoZombie covers both a removed container and a killed shim.
func TestExitedShimLeavesNoZombie(t *testing.T) {
	removed, killed := started(t, tinySpec(t)), started(t, tinySpec(t))
	pids := append(shimsOf(containerID(removed.ID)), shimsOf(containerID(killed.ID))...)
	if len(pids) != 2 {
		t.Fatalf("got shims %v, want 2", pids)
	}
	if err := shared.runtime.Remove(t.Context(), removed.ID); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pids[1], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	err := eventually(func() error {
		for _, pid := range pids {
			if syscall.Kill(pid, 0) == nil { // also succeeds for a zombie
				return errors.New("a shim process still exists")
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
