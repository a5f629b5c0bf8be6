package pressure

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const gib = 1 << 30

// reports samples a host every 10 seconds and returns each change of its health, which is a Raft entry.
func reports(lasts time.Duration, host func(elapsed time.Duration, s *sample)) (changes []swarm.NodeHealth) {
	var m Monitor
	for elapsed := time.Duration(0); elapsed < lasts; elapsed += 10 * time.Second {
		s := sample{time.Unix(0, 0).Add(elapsed), 50 * gib, 100 * gib, 500, 1000, 2 * gib, 4 * gib}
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
		"an idle host": {func(_ time.Duration, s *sample) { s.freeDisk -= random.Int64N(100 << 20) }, nil},
		"a large image pull": {func(t time.Duration, s *sample) {
			s.freeDisk -= int64(min(max(t-5*time.Hour, 0), time.Minute).Seconds()) * 500 << 20
		}, nil},
		"a disk that fills in 30 hours and is then cleaned": {func(t time.Duration, s *sample) {
			if t < 30*time.Hour {
				s.freeDisk = int64(50*gib*(1-t.Hours()/30)) + random.Int64N(4<<20)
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
				s.freeInodes = 5
			}
		}, []swarm.NodeHealth{{LowInodes: true}, {}}},
		"unreadable figures": {func(_ time.Duration, s *sample) { *s = sample{at: s.at} }, nil},
	} {
		if got := reports(36*time.Hour, c.host); !slices.Equal(got, c.want) {
			t.Errorf("%s: got reports %+v, want %+v", name, got, c.want)
		}
	}
}

func TestSampleReadsTheHost(t *testing.T) {
	if s := takeSample(t.TempDir()); s.freeMemory <= 0 || s.freeMemory > s.totalMemory || s.totalMemory < 1<<27 || s.freeDisk <= 0 || s.freeDisk > s.totalDisk {
		t.Errorf("got %+v", s)
	}
}
