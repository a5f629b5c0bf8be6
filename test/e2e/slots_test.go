package e2e

import (
	"runtime"
	"sync"
	"testing"
	"time"
)

// testSlots limit how many tests of one kind run at a time. Most of a test's time is spent waiting, so several kinds
// run beside each other.
type testSlots struct {
	size    int
	donors  []*testSlots // each adds a slot once all of its tests have ended
	running int
	begun   int // tests that have asked for a slot
	ended   int
}

// cores is capped, because the tests share memory and kernel limits such as inotify instances.
var cores = min(runtime.NumCPU(), 4)

var (
	onFive    = &testSlots{size: 1}     // the hosts that tests of a cluster share
	onMachine = &testSlots{size: cores} // a daemon on this machine
	// Tests with hosts of their own take longest. Without donors, the last of them would leave the cores idle.
	onHosts = &testSlots{size: max(1, cores/2), donors: []*testSlots{onFive, onMachine}}
)

// slotsChanged guards the counts of all testSlots.
var slotsChanged = sync.NewCond(new(sync.Mutex))

// take waits for a free slot. test/report subtracts the wait from the test's duration.
func (l *testSlots) take(t *testing.T) {
	updateSlots(func() { l.begun++ })
	t.Parallel()
	began := time.Now()
	l.acquire()
	t.Attr("queued", time.Since(began).String())
	t.Cleanup(func() {
		updateSlots(func() {
			l.running--
			l.ended++
		})
	})
}

// releaseWhile lets another test have the slot for as long as one waits.
func (l *testSlots) releaseWhile(wait func()) {
	updateSlots(func() { l.running-- })
	defer l.acquire()
	wait()
}

func (l *testSlots) acquire() {
	updateSlots(func() {
		for l.running >= l.limit() {
			slotsChanged.Wait()
		}
		l.running++
	})
}

func (l *testSlots) limit() int {
	n := l.size
	for _, donor := range l.donors {
		if donor.begun > 0 && donor.ended == donor.begun {
			n++
		}
	}
	return n
}

func updateSlots(change func()) {
	slotsChanged.L.Lock()
	defer slotsChanged.L.Unlock()
	change()
	slotsChanged.Broadcast()
}
