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

func TestShimCollectsAfterTheStartOnlyIfItsHeapIsLarge(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer debug.SetMemoryLimit(math.MaxInt64)
	for size, want := range map[int]uint32{0: 0, 2 * smallHeap: 1} {
		runtime.GC()
		live := make([]byte, size)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		rest()
		runtime.ReadMemStats(&after)
		runtime.KeepAlive(live)
		if got := after.NumForcedGC - before.NumForcedGC; got != want {
			t.Errorf("with a heap of %d bytes, got %d collections, want %d", before.HeapAlloc, got, want)
		}
	}
}

func numGC() uint32 {
	var now runtime.MemStats
	runtime.ReadMemStats(&now)
	return now.NumGC
}

var garbage []byte
