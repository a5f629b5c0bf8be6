package usagequery

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
)

func TestLeakIsFoundAmongChangesInQuickSuccession(t *testing.T) {
	for _, every := range []time.Duration{25 * time.Second, 36 * time.Second, 50 * time.Second} {
		for _, restartEvery := range []time.Duration{1, 3} { // the other changes leave the service running
			c, nodes := newCluster(t, 1)
			end := 30*every + 5*time.Minute
			record(nodes[0], 0, end, func(at time.Duration) []sample {
				s, read := sample{key: web, memory: 26 * mib}, at+usage.Interval-time.Second
				if version := min(read/every, 30); version >= 9 {
					s.memory += 2 * mib * int64((read - (version-version%restartEvery)*every).Seconds())
				}
				return []sample{s}
			})
			got := regressionsIn(c.Chart(t.Context(), deployments(every), Steps(start, time.Time{}, start.Add(end))))
			found := []string{"..c-9 memory", "c-8..c-9 memory", "c-9..c-10 memory"} // a period may have no sample
			if len(got) != 1 || !slices.Contains(found, got[0]) {
				t.Errorf("a change every %v, a restart with one in %d: regressions = %q, want c-9", every, restartEvery, got)
			}
		}
	}
}

func TestSamplesDuringRolloutsTellChangesApart(t *testing.T) {
	const every = 45 * time.Second
	c, nodes := newCluster(t, 1)
	record(nodes[0], 0, 35*every, func(at time.Duration) []sample {
		s := sample{key: web, memory: 26 * mib, requests: 100}
		if at/every >= 9 {
			s.failed = 10
		}
		if at/every >= 17 {
			s.memory = 80 * mib
		}
		if at/every >= 23 {
			s.slow = 10
		}
		return []sample{s}
	})
	stack := deployments(every)
	for _, n := range []int{9, 10, 17, 22, 23, 24} { // no quiet sample follows these
		stack.History[n-1].Over = new(stack.History[n].Began)
	}
	got := regressionsIn(c.Chart(t.Context(), stack, Steps(start, time.Time{}, start.Add(35*every))))
	if want := []string{"..c-9 errors", "..c-17 memory", "c-22..c-23 latency"}; !slices.Equal(got, want) {
		t.Errorf("regressions = %q, want %q", got, want)
	}
}

func TestChanceIsRarelyBlamedUnderLightLoad(t *testing.T) {
	const every, runs = 45 * time.Second, 20
	right, wrong := 0, []string{}
	for seed := range uint64(runs) {
		random := rand.New(rand.NewPCG(seed, 0))
		c, nodes := newCluster(t, 1)
		record(nodes[0], 0, 31*every, func(at time.Duration) []sample {
			s := sample{key: web, requests: 50}
			for range s.requests {
				if at/every >= 9 && random.Float64() < 0.05 {
					s.failed++
				}
				if at/every >= 17 && random.Float64() < 0.08 {
					s.slow++
				}
			}
			return []sample{s}
		})
		for _, got := range regressionsIn(c.Chart(t.Context(), deployments(every), Steps(start, time.Time{}, start.Add(31*every)))) {
			if slices.Contains([]string{"..c-9 errors", "..c-17 latency", "..c-17 latencyMean"}, got) {
				right++
			} else {
				wrong = append(wrong, got)
			}
		}
	}
	if right < 2*runs-2 || len(wrong) > runs/5 {
		t.Errorf("%d of %d regressions were found, and innocent changes were blamed: %q", right, 2*runs, wrong)
	}
}

func TestRegressionThatReturnsAfterItsFixIsFoundAgain(t *testing.T) {
	const every = 2 * time.Minute
	c, nodes := newCluster(t, 1)
	record(nodes[0], 0, 31*every, func(at time.Duration) []sample {
		s := sample{key: web, memory: 100 * mib, requests: 100}
		if version := at / every; version >= 3 && version < 20 || version >= 21 {
			s.memory, s.failed, s.slow = 300*mib, 10, 10
		}
		return []sample{s}
	})
	got := regressionsIn(c.Chart(t.Context(), deployments(every), Steps(start, time.Time{}, start.Add(31*every))))
	if want := "[..c-3 memory ..c-3 latency ..c-3 errors ..c-21 memory ..c-21 latency ..c-21 errors]"; fmt.Sprint(got) != want {
		t.Errorf("regressions = %s, want %s", got, want)
	}
}

func TestTwoSlowRequestsAreNoRegression(t *testing.T) {
	requests := func(slow int64, took time.Duration) part {
		totals := usage.Totals{usage.Requests: 25, usage.Duration: (25-slow)*4000 + slow*took.Microseconds()}
		bucket, _ := slices.BinarySearch(usage.Bounds[:], took)
		totals[usage.Durations+1], totals[usage.Durations+bucket] = 25-slow, slow
		return part{&totals, 15_000}
	}
	for _, took := range []time.Duration{600 * time.Millisecond, time.Minute} {
		for slow, want := range map[int64]string{2: chart.Unknown, 6: chart.Higher} {
			before, after := requests(0, took), requests(slow, took)
			got := fmt.Sprint(latency.compare(before, after).Verdict, " ", latencyMean.compare(before, after).Verdict)
			if got != want+" "+want {
				t.Errorf("%d of 25 requests take %v: %s, want %s", slow, took, got, want)
			}
		}
	}
}
