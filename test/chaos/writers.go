package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const writerScanInterval = 300 * time.Millisecond

// A writer is a container that has the database's volume mounted read-write.
type writer struct {
	process   string // /proc directory of one of the container's processes
	namespace string // mount namespace
	device    string // device of the mounted directory, as "major:minor"
	directory string // path on that device
}

// watchWriters scans /proc, independently of gitswarm, for two containers that can write to the
// same volume.
func (r *run) watchWriters(ctx context.Context) {
	for sleep.For(ctx, writerScanInterval) == nil {
		for _, pair := range twoWriters("/proc") {
			for _, n := range r.nodes {
				if n.device == pair[0].device { // others belong to other clusters on this machine
					r.failf(checkWriters, "two containers on %s have %s mounted read-write: processes %s and %s",
						n.Name, pair[0].directory, filepath.Base(pair[0].process), filepath.Base(pair[1].process))
				}
			}
		}
	}
}

// twoWriters returns the pairs of containers that run at the same time and have the same
// directory mounted read-write at dataDir.
func twoWriters(proc string) (pairs [][2]writer) {
	writers := findWriters(proc)
	for i, w := range writers {
		for _, other := range writers[:i] {
			// The scan is not atomic, so check that the other container has not exited in the
			// meantime.
			if other.device == w.device && other.directory == w.directory && mountNamespace(other.process) == other.namespace {
				pairs = append(pairs, [2]writer{other, w})
			}
		}
	}
	return pairs
}

// findWriters returns the containers that have any directory mounted read-write at dataDir.
func findWriters(proc string) (writers []writer) {
	processes, _ := filepath.Glob(filepath.Join(proc, "[0-9]*")) // the pattern is valid
	seen := map[string]bool{}
	for _, process := range processes {
		namespace := mountNamespace(process)
		if namespace == "" || seen[namespace] {
			continue
		}
		seen[namespace] = true
		if w, ok := writerOf(process, namespace); ok {
			writers = append(writers, w)
		}
	}
	return writers
}

var lastScan struct {
	sync.Mutex
	at      time.Time
	writers []writer
}

// sharedWriters is findWriters for /proc. Concurrent runs share one scan per interval.
func sharedWriters() []writer {
	lastScan.Lock()
	defer lastScan.Unlock()
	if time.Since(lastScan.at) > writerScanInterval {
		lastScan.writers, lastScan.at = findWriters("/proc"), time.Now()
	}
	return lastScan.writers
}

// mountNamespace returns the mount namespace of a process, or "" if it has exited.
func mountNamespace(process string) string {
	namespace, _ := os.Readlink(filepath.Join(process, "ns", "mnt"))
	return namespace
}

// writerOf looks up the database's volume in a process's mountinfo. Fields 3 to 6 are the device,
// root, mount point and options; see proc_pid_mountinfo(5).
func writerOf(process, namespace string) (writer, bool) {
	mounts, _ := os.ReadFile(filepath.Join(process, "mountinfo")) // the process may have exited
	for line := range strings.Lines(string(mounts)) {
		if f := strings.Fields(line); len(f) > 5 && f[4] == dataDir && strings.HasPrefix(f[5], "rw") {
			return writer{process, namespace, f[2], f[3]}, true
		}
	}
	return writer{}, false
}
