// Package pressure detects that a node is running out of disk space, inodes or memory. Its results are
// coarse and change slowly, because each change is a Raft entry. It frees nothing.
package pressure

import (
	"bytes"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	minSampleInterval   = 5 * time.Second
	minFreeInodePercent = 2

	// Memory is low once less than both limits has been available for lowMemoryAfter, and until twice
	// as much is.
	minMemoryPercent = 5
	minMemory        = 1 << 30
	lowMemoryAfter   = 30 * time.Second
)

// LowInodes reports whether a file system has almost no free inodes. Some have no limit, and report 0.
func LowInodes(free, total int64) bool { return total > 0 && 100*free < minFreeInodePercent*total }

// Monitor follows the memory of the host and the file system of Dir. It is safe for concurrent use.
type Monitor struct {
	Dir string

	mu           sync.Mutex
	sampled      time.Time
	enoughMemory time.Time // when memory was last above the limit
	disk         forecast
	health       swarm.NodeHealth
}

// sample holds bytes and numbers of inodes. A total is 0 if it could not be read.
type sample struct {
	at                      time.Time
	freeDisk, totalDisk     int64
	freeInodes, totalInodes int64
	freeMemory, totalMemory int64
}

// Health takes a sample and returns the fields about pressure. Call it every few seconds.
func (m *Monitor) Health() swarm.NodeHealth {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.sampled) >= minSampleInterval {
		m.observe(takeSample(m.Dir))
	}
	return m.health
}

func (m *Monitor) observe(s sample) {
	limit := min(s.totalMemory*minMemoryPercent/100, minMemory)
	if m.health.LowMemory {
		limit *= 2
	}
	if s.freeMemory >= limit || m.sampled.IsZero() {
		m.enoughMemory = s.at
	}
	m.sampled = s.at
	m.health.LowMemory = s.at.Sub(m.enoughMemory) >= lowMemoryAfter
	if s.totalDisk > 0 {
		m.health.LowInodes, m.health.DiskFullIn = LowInodes(s.freeInodes, s.totalInodes), m.disk.observe(s.at, s.freeDisk)
	}
}

func takeSample(dir string) sample {
	s := sample{at: time.Now()}
	if fs := new(unix.Statfs_t); unix.Statfs(dir, fs) == nil { // `gitswarm doctor` reports the error
		s.freeDisk, s.totalDisk = int64(fs.Bavail)*fs.Bsize, int64(fs.Blocks)*fs.Bsize
		s.freeInodes, s.totalInodes = int64(fs.Ffree), int64(fs.Files)
	}
	meminfo, _ := os.ReadFile("/proc/meminfo")
	read := func(key string, to *int64) bool {
		_, value, _ := bytes.Cut(meminfo, []byte(key+":"))
		_, err := fmt.Fscan(bytes.NewReader(value), to)
		*to <<= 10
		return err == nil
	}
	if read("MemAvailable", &s.freeMemory) {
		read("MemTotal", &s.totalMemory)
	}
	return s
}
