package usagequery

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/archive"
	"github.com/gitswarm/gitswarm/swarm"
)

// BenchmarkMonth stores a month of samples of 200 busy services on one node. It fails if they take 200 MB, if
// keeping them takes 5 MB of memory, or if a chart takes 500 ms from the files to its JSON.
func BenchmarkMonth(b *testing.B) {
	// The last span is almost over, which is when the files are largest and queries slowest.
	const length = usage.Retention + day - time.Minute
	dir, now := b.TempDir(), start.Add(length)
	before := liveHeap()
	files := archive.New(dir, slog.Default())
	generateMonth(files, now)
	memory, stored := float64(liveHeap()-before)/1e6, 0.0
	entries, err := os.ReadDir(dir)
	if err != nil {
		b.Fatal(err)
	}
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil {
			stored += float64((info.Size()+4095)&^4095) / 1e6
		}
	}
	if b.Logf("stored %.0f MB; idle memory grew by %.2f MB", stored, memory); stored >= 200 || memory >= 5 {
		b.Error("want less than 200 MB and 5 MB")
	}

	c := Cluster{recorders{"n": {Archive: files}}, []swarm.Node{{ID: "n", State: swarm.NodeReady}}}
	stack, names := deployments(day+7*time.Minute), Directory{Sees: func(swarm.SourceID) bool { return true }}
	for _, ago := range []time.Duration{time.Hour, 8 * time.Hour, day, 5 * day, 30 * day} {
		windows := Steps(now.Add(-ago), now, now)
		for _, query := range []struct {
			name string
			run  func() any
		}{
			{"stack", func() any { return c.Chart(b.Context(), stack, windows) }},
			{"node", func() any { return c.NodeCharts(b.Context(), names, windows) }},
		} {
			b.Run(fmt.Sprintf("%s/%.0fh", query.name, ago.Hours()), func(b *testing.B) {
				began := cpuTime()
				for b.Loop() {
					if data, err := json.Marshal(query.run()); err != nil || len(data) < 50_000 {
						b.Fatalf("the chart has %d bytes: %v", len(data), err)
					}
				}
				b.ReportMetric(float64((cpuTime()-began).Milliseconds())/float64(b.N), "cpu-ms/op")
				if b.Elapsed()/time.Duration(b.N) > 500*time.Millisecond {
					b.Errorf("took %v with %v of CPU time, want at most 500 ms", b.Elapsed()/time.Duration(b.N), (cpuTime()-began)/time.Duration(b.N))
				}
			})
		}
	}
}

func cpuTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used) // fails only for invalid arguments
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// generateMonth appends random frames for 20 stacks of 10 services, each with a limit, volumes and requests.
func generateMonth(files *archive.Archive, until time.Time) {
	random, frame := rand.New(rand.NewPCG(1, 1)), usage.Frame{}
	for n := range 200 {
		stack := shop
		if n >= 10 {
			stack.Name, stack.LogKey = swarm.StackName(fmt.Sprint("application-", n/10)), fmt.Sprintf("application-%d@123456", n/10)
		}
		frame.Of(usage.Key{Service: swarm.NewServiceID(stack.Name, fmt.Sprint("service-", n%10)), Owner: stack.LogOwner()})
	}
	for frame.Start = start; frame.Start.Before(until); {
		samples := int64(1)
		if until.Sub(frame.Start) > 2*usage.FineRetention { // one frame gives the same coarse files as all of its samples
			samples = int64(usage.CoarseStep / usage.Interval)
		}
		frame.Host = usage.Totals{usage.Observed: 15_000 * samples, usage.MemoryLimit: 256 << 20}
		for _, t := range frame.Services {
			level, first := 100+random.Int64N(900), frame.Start.Unix()
			load, last := level*samples, first+15*samples
			*t = usage.Totals{
				usage.First: first, usage.Last: last, usage.PeakAt: last, usage.Observed: 15_000 * samples,
				usage.Memory: 15 * load << 10, usage.MemoryPeak: level << 10, usage.ReplicaPeak: level << 10, usage.MemoryLimit: 1 << 20,
				usage.CPU: load * 4000, usage.CPUPeak: level / 4, usage.Periods: 150 * samples, usage.Throttled: load / 100,
				usage.Disk: 20 << 20, usage.Received: load << 10, usage.Sent: load << 14,
				usage.Requests: load, usage.Errors: load / 500, usage.Duration: load * 30_000,
			}
			for bucket := range 6 {
				t[usage.Durations+1+bucket] = load >> (bucket + 1)
			}
		}
		files.Append(frame)
		frame.Start = frame.Start.Add(time.Duration(samples) * usage.Interval)
	}
}
