package shim

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
)

// Turning off GOGC also turns off periodic garbage collection, so the memory limit must trigger
// collections instead.
func TestIdleShimCollectsOnlyAfterAllocating(t *testing.T) {
	percent := debug.SetGCPercent(100)
	defer func() {
		debug.SetGCPercent(percent)
		debug.SetMemoryLimit(math.MaxInt64)
	}()
	rest()
	if now := debug.SetGCPercent(-1); now >= 0 {
		t.Errorf("got GC percent %d, want periodic GC disabled", now)
	}

	for _, inUse := range []int{0, 8 << 20} {
		live, before := make([]byte, inUse), numGC()
		for range 4000 {
			garbage = make([]byte, 16<<10)
		}
		if runs := numGC() - before; runs == 0 || runs > 200 {
			t.Errorf("with %d MB live, got %d collections for 64 MB of garbage, want 1 to 200", inUse>>20, runs)
		}
		runtime.KeepAlive(live)
	}
}

func TestOnlyALargeHeapIsWorthCollectingAfterTheStart(t *testing.T) {
	for size, want := range map[int]bool{0: false, 2 * smallHeap: true} {
		runtime.GC()
		live := make([]byte, size)
		if got := heapIsLarge(); got != want {
			t.Errorf("with %d more bytes in use, heapIsLarge() = %t, want %t", size, got, want)
		}
		runtime.KeepAlive(live)
	}
}

func numGC() uint32 {
	var now runtime.MemStats
	runtime.ReadMemStats(&now)
	return now.NumGC
}

var garbage []byte
