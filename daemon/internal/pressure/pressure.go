// Package pressure detects that a node is running out of disk space, inodes or memory. Its results are
// coarse and change slowly, because each change is a Raft entry. It frees nothing.
package pressure

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	minSampleInterval = 5 * time.Second

	// Memory is low once less than both limits has been available for lowMemoryAfter, and until twice
	// as much is.
	minMemoryPercent = 5
	minMemory        = 1 << 30
	lowMemoryAfter   = 30 * time.Second
)

// dirs are the data directory and those in it that may be mounts of their own, or links to one.
var dirs = [...]string{".", "volumes", "containerd", "backups", "logs", "raft", "blobs"}

// Monitor follows the memory of the host and the file systems of the data directory. It is safe for concurrent use.
type Monitor struct {
	Dir string

	mu           sync.Mutex
	sampled      time.Time
	enoughMemory time.Time // when memory was last above the limit
	disks        [len(dirs)]disk
	health       swarm.NodeHealth
	lowSpace     string
	worst        string // the directory that health and lowSpace are about
}

type sample struct {
	at                      time.Time
	disks                   [len(dirs)]diskSample
	freeMemory, totalMemory int64 // bytes; the total is 0 if it could not be read
}

// Health takes a sample and returns the fields about pressure, and swarm.NodeDescription.LowSpace. Both describe
// the file system that is worst off. Call it every few seconds.
func (m *Monitor) Health() (health swarm.NodeHealth, lowSpace string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.sampled) >= minSampleInterval {
		m.observe(m.takeSample())
	}
	return m.health, m.lowSpace
}

// FullDisk returns a directory on the file system that Health last found low on space or filling up, or "".
func (m *Monitor) FullDisk() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lowSpace == "" && m.health.DiskFullIn == 0 {
		return ""
	}
	return m.worst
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
	m.observeDisks(s)
}

func (m *Monitor) observeDisks(s sample) {
	worst := 0
	for i, current := range s.disks {
		same := func(other diskSample) bool { return other.device == current.device && other.total == current.total }
		if current.total > 0 && slices.ContainsFunc(s.disks[:i], same) { // a directory with a quota has its own total
			m.disks[i] = disk{}
			continue
		}
		limit := int64(minFreeBytes)
		for i > 0 && limit > current.total/8 { // a small mount for one purpose is not always low
			limit /= 2
		}
		if m.disks[i].observe(s.at, current, limit); m.disks[i].worseThan(&m.disks[worst]) {
			worst = i
		}
	}
	d := &m.disks[worst]
	m.worst = filepath.Join(m.Dir, dirs[worst])
	m.health.LowInodes, m.health.DiskFullIn, m.lowSpace = d.lowInodes, d.forecast.within, d.warning(m.worst)
}

func (m *Monitor) takeSample() sample {
	s := sample{at: time.Now()}
	for i, dir := range dirs {
		s.disks[i] = m.disks[i].sample(func() diskSample { return statDisk(filepath.Join(m.Dir, dir)) })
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
	arcstats, _ := os.ReadFile("/proc/spl/kstat/zfs/arcstats") // only with ZFS
	s.freeMemory += reclaimableARC(arcstats)
	return s
}

// reclaimableARC returns the bytes that ZFS's cache gives up under pressure, which MemAvailable leaves out. A
// line of arcstats has a name, a type and a value.
func reclaimableARC(arcstats []byte) int64 {
	read := func(key string) (value int64) {
		_, rest, _ := bytes.Cut(arcstats, []byte("\n"+key+" "))
		_, _ = fmt.Fscan(bytes.NewReader(rest), new(int), &value) // 0 if it is missing
		return value
	}
	return max(read("size")-read("c_min"), 0)
}
