package history_test

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

var costs = flag.Bool("costs", false, "run the test that stores 100,000 changes")
var stacks = flag.Int("stacks", 500, "number of stacks that share those changes")

var requests = []struct{ name, path string }{
	{"full history", "/v1/stacks/stack0/history"}, {"quiet history", "/v1/stacks/quiet/history"}, {"status", "/v1/status"},
}

// grow adds changes up to a total. The first 100 create all stacks, and give a quiet one five rows and stack0 a
// full page, so the requests return as many rows at any total. The rest is spread evenly, which is the worst case.
func (c *cluster) grow(total int) {
	for n := int(c.Store.View().LastChange()); n < total; n++ {
		switch {
		case n < 5:
			c.refuse("quiet", 1)
		case n == 5:
			c.refuseAll(*stacks-1, "web is privileged")
		case n < 100:
			c.refuse("stack0", 1)
		default:
			c.refuse(swarm.StackName(fmt.Sprint("stack", n%(*stacks-1))), 1)
		}
		if n%25_000 == 0 { // each pass rewrites the first page of every stack
			c.maintain()
		}
	}
	c.maintain()
}

func TestCostDoesNotGrowWithStoredChanges(t *testing.T) {
	if !*costs {
		t.Skip("make test-history-costs runs this test")
	}
	c := newCluster(t)
	measure := func(changes int) (allocated []uint64, heap int64) {
		const runs = 20
		c.grow(changes)
		var before, after runtime.MemStats
		for _, request := range requests {
			c.get(request.path)
			runtime.ReadMemStats(&before)
			for range runs {
				c.get(request.path)
			}
			runtime.ReadMemStats(&after)
			allocated = append(allocated, (after.TotalAlloc-before.TotalAlloc)/runs)
		}
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&after)
		return allocated, int64(after.HeapAlloc)
	}
	few, smallHeap := measure(100)
	many, largeHeap := measure(100_000)
	for i, request := range requests {
		if t.Logf("%s: %d and %d bytes allocated", request.name, few[i], many[i]); many[i] > 2*few[i] {
			t.Errorf("%s costs more than twice as much with 100,000 changes", request.name)
		}
	}
	if t.Logf("the idle heap grew by %d bytes", largeHeap-smallHeap); largeHeap-smallHeap >= 10e6 {
		t.Error("the idle heap grew by 10 MB or more")
	}
	c.get("/v1/changes/c-6") // nothing was deleted to meet the budget
}

func BenchmarkRequests(b *testing.B) {
	c := newCluster(b)
	for _, changes := range []int{100, 100_000} {
		c.grow(changes)
		for _, request := range requests {
			b.Run(fmt.Sprint(request.name, "/", changes), func(b *testing.B) {
				var times []time.Duration
				for b.Loop() {
					began := time.Now()
					c.get(request.path)
					times = append(times, time.Since(began))
				}
				slices.Sort(times)
				b.ReportMetric(float64(times[len(times)/2]), "median-ns") // other processes distort the mean
			})
		}
	}
}
