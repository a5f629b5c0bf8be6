package pressure

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/swarm"
)

const gib = 1 << 30

// idleHost has its volumes on a second disk, and its Raft log on a small third one.
func idleHost(elapsed time.Duration) sample {
	s := sample{at: time.Unix(0, 0).Add(elapsed), freeMemory: 2 * gib, totalMemory: 4 * gib}
	s.disks[0], s.disks[1] = diskSample{1, 50 * gib, 100 * gib, 500, 1000}, diskSample{2, 50 * gib, 100 * gib, 500, 1000}
	s.disks[slices.Index(dirs[:], "raft")] = diskSample{3, gib / 2, gib, 0, 0}
	return s
}

// reports samples a host every 10 seconds and returns each change of its health, which is a Raft entry.
func reports(lasts time.Duration, host func(elapsed time.Duration, s *sample)) (changes []swarm.NodeHealth) {
	var m Monitor
	for elapsed := time.Duration(0); elapsed < lasts; elapsed += 10 * time.Second {
		s := idleHost(elapsed)
		host(elapsed, &s)
		before := m.health
		if m.observe(s); m.health != before {
			changes = append(changes, m.health)
		}
	}
	return changes
}

func TestPressureIsReportedOnceAndClears(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	fullIn := func(d time.Duration) swarm.NodeHealth { return swarm.NodeHealth{DiskFullIn: d} }
	for name, c := range map[string]struct {
		host func(time.Duration, *sample)
		want []swarm.NodeHealth
	}{
		"an idle host": {func(_ time.Duration, s *sample) { s.disks[0].free -= random.Int64N(100 << 20) }, nil},
		"a large image pull": {func(t time.Duration, s *sample) {
			s.disks[0].free -= int64(min(max(t-5*time.Hour, 0), time.Minute).Seconds()) * 500 << 20
		}, nil},
		"a disk that fills in 30 hours and is then cleaned": {func(t time.Duration, s *sample) {
			if t < 30*time.Hour {
				s.disks[0].free = int64(50*gib*(1-t.Hours()/30)) + random.Int64N(4<<20)
			}
		}, []swarm.NodeHealth{fullIn(24 * time.Hour), fullIn(6 * time.Hour), fullIn(time.Hour), fullIn(15 * time.Minute), {}}},
		"a short peak of memory": {func(t time.Duration, s *sample) {
			if t%time.Hour < 20*time.Second {
				s.freeMemory = 1 << 20
			}
		}, nil},
		"memory that stays around the limit": {func(t time.Duration, s *sample) {
			if t < 10*time.Hour {
				s.freeMemory = 150<<20 + int64(t/time.Minute%2)*100<<20
			}
		}, []swarm.NodeHealth{{LowMemory: true}, {}}},
		"few inodes": {func(t time.Duration, s *sample) {
			if t < time.Hour {
				s.disks[0].freeInodes = 5
			}
		}, []swarm.NodeHealth{{LowInodes: true}, {}}},
		"inodes that stay around the limit": {func(t time.Duration, s *sample) {
			if t < time.Hour {
				s.disks[1].freeInodes = 19 + int64(t/time.Minute%2)*3
			}
		}, []swarm.NodeHealth{{LowInodes: true}, {}}},
		"volumes that grow for seven minutes": {func(t time.Duration, s *sample) {
			s.disks[1].free -= int64(min(t, 7*time.Minute).Seconds()) * 60 << 20
		}, []swarm.NodeHealth{fullIn(15 * time.Minute), {}}},
		"unreadable figures": {func(_ time.Duration, s *sample) { *s = sample{at: s.at} }, nil},
	} {
		if got := reports(36*time.Hour, c.host); !slices.Equal(got, c.want) {
			t.Errorf("%s: got reports %+v, want %+v", name, got, c.want)
		}
	}
}

func TestSampleReadsTheHost(t *testing.T) {
	m := Monitor{Dir: t.TempDir()}
	s := m.takeSample()
	for m.disks[0].pending != nil { // a busy machine may miss statTimeout
		s = m.takeSample()
	}
	if s.freeMemory <= 0 || s.freeMemory > s.totalMemory || s.totalMemory < 1<<27 || s.disks[0].free <= 0 || s.disks[0].free > s.disks[0].total {
		t.Errorf("got %+v", s)
	}
}

func TestLowSpaceNamesTheWorstDiskAndDoesNotFlap(t *testing.T) {
	less := func(bytes int64, dir string) string { return "less than " + bytesize.Text(bytes) + " free on " + dir }
	m := Monitor{Dir: "/data"}
	for i, step := range []struct {
		data, volumes, inodes int64 // free
		want                  string
	}{
		{2 * gib, 50 * gib, 500, ""},
		{2*gib - 1, 50 * gib, 500, less(2*gib, "/data")},
		{2*gib + 100<<20, 50 * gib, 500, less(2*gib, "/data")},
		{gib - 1, 50 * gib, 500, less(gib, "/data")},
		{gib + 100<<20, 50 * gib, 500, less(gib, "/data")},
		{gib + 500<<20, 50 * gib, 500, less(2*gib, "/data")},
		{gib + 500<<20, 300 << 20, 500, less(512<<20, "/data/volumes")},
		{0, 300 << 20, 500, less(1<<20, "/data")},
		{0, 50 * gib, 10, "almost no inodes are free on /data/volumes"},
		{3 * gib, 50 * gib, 500, ""},
	} {
		s := idleHost(time.Duration(i) * time.Second)
		s.disks[0].free, s.disks[1].free, s.disks[1].freeInodes = step.data, step.volumes, step.inodes
		s.disks[2] = s.disks[0] // the same file system, a moment later
		s.disks[2].free /= 4
		if m.observe(s); m.lowSpace != step.want {
			t.Errorf("step %d: got %q, want %q", i, m.lowSpace, step.want)
		}
	}
}

func TestFileSystemThatHangsKeepsItsResultAndBlocksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, responds, calls := disk{below: gib}, make(chan diskSample), 0
		observe := func() {
			d.observe(time.Now(), d.sample(func() diskSample { calls++; return <-responds }), minFreeBytes)
			synctest.Wait()
		}
		observe()
		if observe(); calls != 1 || d.below != gib {
			t.Errorf("got %d calls and %+v", calls, d)
		}
		responds <- idleHost(0).disks[0]
		if observe(); d.below != 0 {
			t.Errorf("after the response, got %+v", d)
		}
	})
}

func TestTheZFSCacheAboveItsMinimumIsAvailableMemory(t *testing.T) {
	const head = "9 1 0x01 147 39984 1 2\nname    type data\nl2_size    4    7\nc_min    4    1000\nc_max    4    9000\n"
	for arcstats, want := range map[string]int64{head + "size    4    8000\n": 7000, head + "size    4    500\n": 0, "": 0} {
		if got := reclaimableARC([]byte(arcstats)); got != want {
			t.Errorf("got %d, want %d for %q", got, want, arcstats)
		}
	}
}
