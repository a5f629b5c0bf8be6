package usage

import (
	"testing"
	"time"
)

const mib = 1 << 20

var web = Key{Service: "shop/web"}

// replica returns the counters of a container that started an hour before the first reading.
func replica(memory, cache, highWater int64) Task {
	return Task{Service: Service{ID: "shop/web", Memory: memory}, Started: start.Add(-time.Hour), Cache: cache, HighWater: highWater}
}

func between(before, now, ended map[string]Task) *Totals {
	return frameBetween(Reading{At: start, Tasks: before}, Reading{At: start.Add(Interval), Tasks: now}, ended).Services[web]
}

func TestHighWaterMarkRevealsSpikesBetweenReadings(t *testing.T) {
	killed := replica(50*mib, 0, 512*mib)
	killed.Limit, killed.OOMKills = 512*mib, 1
	faulted := func(task Task, bytes int64) Task {
		task.Faulted = bytes
		return task
	}
	calm, spiked := faulted(replica(50*mib, 0, 50*mib), 900*mib), replica(50*mib, 0, 400*mib)
	for name, c := range map[string]struct {
		before, now Task
		want        int64
	}{
		"a spike":                 {replica(50*mib, 10*mib, 60*mib), replica(50*mib, 10*mib, 410*mib), 400 * mib},
		"an earlier spike":        {replica(50*mib, 0, 400*mib), replica(50*mib, 0, 400*mib), 50 * mib},
		"a growing page cache":    {replica(50*mib, 0, 50*mib), replica(50*mib, 900*mib, 950*mib), 50 * mib},
		"a kernel without a mark": {replica(50*mib, 0, 0), replica(70*mib, 0, 0), 70 * mib},
		"a temporary file":        {calm, faulted(spiked, 901*mib), 51 * mib},
		"a spike with its faults": {calm, faulted(spiked, 2000*mib), 400 * mib},
		"a kill at the limit":     {replica(50*mib, 400*mib, 512*mib), killed, 512 * mib},
	} {
		other := replica(20*mib, 0, 20*mib)
		got := between(map[string]Task{"a": c.before, "b": other}, map[string]Task{"a": c.now, "b": other}, nil)
		if got[ReplicaPeak] != kib(c.want) || got[MemoryPeak] != kib(c.want+20*mib) {
			t.Errorf("%s: peaks of %d and %d KiB, want %d KiB and 20 MiB more", name, got[ReplicaPeak], got[MemoryPeak], kib(c.want))
		}
	}
}

func TestTaskThatNoReadingSawIsRecorded(t *testing.T) {
	run := replica(0, 0, 300*mib)
	run.Run, run.CPU, run.Started, run.Ended = true, time.Second, start.Add(3*time.Second), start.Add(5*time.Second)
	got := between(nil, nil, map[string]Task{"run": run})
	if got[MemoryPeak] != 300<<10 || got[CPU] != 1e6 || got[Observed] != 2000 || got[Restarts] != 0 {
		t.Errorf("totals = %v, want a peak of 300 MiB and 1 s of CPU within 2 s", got)
	}
}

func TestReplacedContainerCountsOnlyWhileItRan(t *testing.T) {
	for startsAfter, want := range map[time.Duration]int64{3 * time.Second: 90 * mib, 7 * time.Second: 50 * mib} {
		old, next := replica(50*mib, 0, 50*mib), replica(40*mib, 0, 40*mib)
		ended := old
		ended.Ended, next.Started = start.Add(5*time.Second), start.Add(startsAfter)
		got := between(map[string]Task{"old": old}, map[string]Task{"next": next}, map[string]Task{"old": ended})
		if got[MemoryPeak] != kib(want) {
			t.Errorf("the next one starts after %v: a peak of %d KiB, want %d", startsAfter, got[MemoryPeak], kib(want))
		}
	}
}

func TestAdoptedContainerRepeatsNothingFromBeforeTheRestart(t *testing.T) {
	old := replica(50*mib, 0, 400*mib)
	old.CPU, old.OOMKills = time.Hour, 3
	if got := between(nil, map[string]Task{"a": old}, nil); got[ReplicaPeak] != 50<<10 || got[CPU] != 0 || got[OOMKills] != 0 {
		t.Errorf("totals = %v, want only its current memory", got)
	}
}

func TestCrashForLackOfMemoryCountsOnce(t *testing.T) {
	for _, counter := range []int64{0, 1} { // the cgroup may have gone before it was read
		running := replica(50*mib, 0, 50*mib)
		ended := running
		ended.Ended, ended.OOM, ended.Crashed, ended.OOMKills = start.Add(4*time.Second), true, true, counter
		tasks := map[string]Task{"a": running}
		got := between(tasks, tasks, map[string]Task{"a": ended})
		if got[OOMKills] != 1 || got[Restarts] != 1 || got[OOMAt] != start.Unix()+4 {
			t.Errorf("totals = %v, want one OOM kill and one restart after 4 s", got)
		}
	}
}

func TestFramesUseTheLeadersClock(t *testing.T) {
	const ahead = 400 * 24 * time.Hour
	frame := frameBetween(Reading{At: start.Add(ahead)}, Reading{At: start.Add(ahead + Interval), Ahead: ahead}, nil)
	if !frame.Start.Equal(start) {
		t.Errorf("the frame starts at %v, want %v", frame.Start, start)
	}
}
