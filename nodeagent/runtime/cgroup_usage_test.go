package runtime

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/swarm"
)

// The formats are those of the kernel's admin-guide/cgroup-v2.rst and admin-guide/cgroup-v1.
func TestCountersIncludePeakThrottlingAndOOMKills(t *testing.T) {
	for v2, files := range map[bool]map[string]string{
		true: {
			"c/cpu.stat":       "usage_usec 3000\nnr_periods 40\nnr_throttled 7\n",
			"c/memory.current": "9000\n", "c/memory.peak": "20000\n", "c/memory.max": "50000\n",
			"c/memory.stat": "inactive_file 1000\n", "c/memory.events": "oom 5\noom_kill 2\noom_group_kill 0\n",
		},
		false: {
			"cpuacct/c/cpuacct.usage": "3000000\n", "cpu/c/cpu.stat": "nr_periods 40\nnr_throttled 7\n",
			"memory/c/memory.usage_in_bytes": "9000\n", "memory/c/memory.max_usage_in_bytes": "20000\n",
			"memory/c/memory.limit_in_bytes": "50000\n", "memory/c/memory.stat": "total_inactive_file 1000\n",
			"memory/c/memory.oom_control": "oom_kill_disable 0\nunder_oom 0\noom_kill 2\n",
		},
	} {
		want := usage.Task{Cache: 1000, HighWater: 20000, Limit: 50000, OOMKills: 2, Periods: 40, Throttled: 7}
		want.CPU, want.Memory = 3*time.Millisecond, 8000
		got, exists := readCounters(cgroupTree(t, files), "/c", v2)
		if got.Faulted = 0; !exists || !reflect.DeepEqual(got, want) { // in version 1 it depends on the host
			t.Errorf("v2=%v: got %+v, %v; want %+v", v2, got, exists, want)
		}
	}
}

func TestUsageIsTheSameInBothCgroupVersions(t *testing.T) {
	for v2, files := range map[bool]map[string]string{
		true: {
			"c/cpu.stat":       "usage_usec 3000\nuser_usec 2000\n",
			"c/memory.current": "9000\n",
			"c/memory.max":     "max\n",
			"c/memory.stat":    "anon 5\ninactive_file 300\nactive_file 600\nslab_reclaimable 100\n",
			"c/pids.current":   "4\n",
			"c/io.stat":        "8:16 rbytes=10 wbytes=100 rios=1 wios=1\n8:0 rbytes=20 wbytes=200 rios=1 wios=1\n",
		},
		false: {
			"cpuacct/c/cpuacct.usage":                 "3000000\n",
			"memory/c/memory.usage_in_bytes":          "9000\n",
			"memory/c/memory.limit_in_bytes":          "9223372036854771712\n",
			"memory/c/memory.stat":                    "inactive_file 5\ntotal_inactive_file 300\ntotal_active_file 700\n",
			"pids/c/pids.current":                     "4\n",
			"blkio/c/blkio.throttle.io_service_bytes": "8:16 Read 10\n8:16 Write 100\n8:0 Read 20\n8:0 Write 200\nTotal 330\n",
		},
	} {
		root := cgroupTree(t, files)
		want := swarm.Usage{CPU: 3 * time.Millisecond, Memory: 8000, Pids: 4, Read: 30, Written: 300}
		if got, exists := measure(root, "/c", v2); !exists || !reflect.DeepEqual(got, want) {
			t.Errorf("v2=%v: got %+v, %v; want %+v", v2, got, exists, want)
		}
		if _, exists := measure(root, "/gone", v2); exists {
			t.Errorf("v2=%v: a removed cgroup was measured", v2)
		}
	}
}

func TestCacheThatChangesBetweenReadsIsNotMemory(t *testing.T) {
	for before, after := range map[string]string{"1000": "9000", "9000": "1000"} {
		root := cgroupTree(t, map[string]string{"c/memory.current": before})
		stat := filepath.Join(root, "c/memory.stat")
		if err := syscall.Mkfifo(stat, 0o600); err != nil {
			t.Fatal(err)
		}
		var kernel sync.WaitGroup
		kernel.Go(func() {
			pipe, err := os.OpenFile(stat, os.O_WRONLY, 0) // waits for the reader
			err = errors.Join(err, os.WriteFile(filepath.Join(root, "c/memory.current"), []byte(after), 0o600), pipe.Close())
			if err != nil {
				t.Error(err)
			}
		})
		got, _ := readCounters(root, "/c", true)
		if kernel.Wait(); got.Memory != 1000 {
			t.Errorf("from %s to %s bytes: got %d, want 1000", before, after, got.Memory)
		}
	}
}

func TestFaultsCountHugePagesInFull(t *testing.T) {
	page := int64(os.Getpagesize())
	root := cgroupTree(t, map[string]string{"c/memory.current": "1", "c/memory.stat": "pgfault 10\nthp_fault_alloc 2\n"})
	if got, _ := readCounters(root, "/c", true); got.Faulted < 10*page+4<<20 {
		t.Errorf("faults explain %d bytes, want at least 10 small pages and 2 huge ones", got.Faulted)
	}
}

func TestLimitIsThePeakOfAKilledContainerWithoutMemoryPeak(t *testing.T) {
	root := cgroupTree(t, map[string]string{"c/memory.max": "50000\n", "c/memory.events": "oom 1\noom_kill 1\n"})
	if got, _ := readCounters(root, "/c", true); got.HighWater != 50000 {
		t.Errorf("the high-water mark is %d, want the limit", got.HighWater)
	}
}

func TestProcessOnTheHostsNetworkHasNoTraffic(t *testing.T) {
	if received, sent := traffic(os.Getpid()); received != 0 || sent != 0 {
		t.Errorf("a process on the host's network received %d bytes and sent %d", received, sent)
	}
}

func cgroupTree(t *testing.T, files map[string]string) string {
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}
