package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/harness"
)

// glance is how long an observer looks away: the resolution of all that is
// timed by it.
const glance = 4 * time.Millisecond

// patience is how long anything may take.
const patience = 6 * time.Minute

// An observer sees which containers of one containerd namespace run the
// examples' web server, by what the kernel says.
type observer struct {
	groups string            // folder with a control group for each container
	known  map[string]string // container to its process's folder in /proc
}

// newObserver finds the namespace's control groups.
func newObserver(namespace string) *observer {
	root := "/sys/fs/cgroup"
	if _, err := os.Stat(filepath.Join(root, "pids")); err == nil { // version 1
		root = filepath.Join(root, "pids")
	}
	return &observer{groups: filepath.Join(root, "gitswarm", namespace), known: make(map[string]string)}
}

// look returns the containers whose web server runs.
func (o *observer) look() map[string]bool {
	running := make(map[string]bool)
	groups, _ := os.ReadDir(o.groups) // it is not there before the first container
	for _, group := range groups {
		if !group.IsDir() {
			continue
		}
		name := group.Name()
		if proc, known := o.known[name]; known && harness.RunsApp(proc) {
			running[name] = true
			continue
		}
		delete(o.known, name)
		pids, _ := os.ReadFile(filepath.Join(o.groups, name, "cgroup.procs")) // it may be gone
		for _, pid := range strings.Fields(string(pids)) {
			if proc := "/proc/" + pid; harness.RunsApp(proc) {
				o.known[name], running[name] = proc, true
			}
		}
	}
	return running
}

// until looks again and again until what it sees is right, and returns when
// that was.
func (o *observer) until(ctx context.Context, claim string, right func(running map[string]bool) bool) (time.Time, error) {
	return harness.AwaitContainers(ctx, claim, glance, patience, o.look, right)
}

// untilCount waits until exactly n containers run. It examines their processes only once there are
// enough cgroups, because that takes CPU time from the side that is being measured.
func (o *observer) untilCount(ctx context.Context, n int) (time.Time, error) {
	list := func() map[string]bool {
		var parent syscall.Stat_t
		if syscall.Stat(o.groups, &parent) == nil && int(parent.Nlink)-2 < n { // each subdirectory adds a link
			return nil
		}
		return o.look()
	}
	done := func(running map[string]bool) bool { return len(running) == n }
	return harness.AwaitContainers(ctx, fmt.Sprintf("%d containers are running", n), glance, patience, list, done)
}

// untilNew waits until n containers run, none of which is in before.
func (o *observer) untilNew(ctx context.Context, n int, before map[string]bool) (time.Time, error) {
	return o.until(ctx, fmt.Sprintf("%d new containers are running", n), func(running map[string]bool) bool {
		return len(running) == n && countNew(running, before) == n
	})
}

func countNew(running, before map[string]bool) int {
	n := 0
	for container := range running {
		if !before[container] {
			n++
		}
	}
	return n
}
