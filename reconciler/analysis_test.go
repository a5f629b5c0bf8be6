package reconciler

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

var allLayouts = flag.Bool("all-layouts", false, "run TestSimulatedRollouts with more replica counts and a canary")

// proxy simulates the requests to the service "web" of a fake cluster. Like the real proxy, it
// chooses the version at random. Its counts reach the reconciler a second late.
type proxy struct {
	random       *rand.Rand
	rate         int     // requests per second
	newer, older float64 // error rates
	report       swarm.TrafficReport
}

// run sends requests until d has passed or the rollout is over.
func (p *proxy) run(c *cluster, d time.Duration) {
	for end := c.now.Add(d); c.now.Before(end) && !c.over() && c.problem == ""; {
		c.traffic = map[string]swarm.TrafficReport{"web": p.report}
		for _, a := range c.record.Rollout.Analyses {
			if a.Service == "web" {
				p.sendOneSecond(c, a)
			}
		}
		c.now = c.now.Add(time.Second)
		c.settle()
	}
}

func (p *proxy) sendOneSecond(c *cluster, a swarm.Analysis) {
	if p.report.Analysis != a.ID {
		p.report = swarm.TrafficReport{Analysis: a.ID}
	}
	newer, all := 0, 0
	for _, t := range c.tasks {
		warm := c.specs[t.Spec].Health != nil || t.Spec != a.Spec || slices.Contains(a.Admitted, t.ID)
		if t.Service.Name() == "web" && t.Status.State == swarm.TaskHealthy && t.Desired == swarm.DesiredRun && warm {
			newer, all = newer+number(t.Spec == a.Spec), all+1
		}
	}
	if newer == 0 || newer == all {
		p.report.Traffic.Skipped += uint64(p.rate)
		return
	}
	p.send(cmp.Or(float64(a.Weight)/100, float64(newer)/float64(all)))
}

func (p *proxy) send(share float64) {
	t := &p.report.Traffic
	for range p.rate {
		counts, errorRate := &t.Old, p.older
		if p.random.Float64() < share {
			counts, errorRate = &t.New, p.newer
		}
		if counts.Requests++; p.random.Float64() < errorRate {
			counts.Failed++
			t.Expected += uint64(share * swarm.ShareScale)
		}
	}
}

// simulate runs rollouts at 20 requests a second against an old version that fails 1% of them. It
// returns how many were rolled back, and the mean time until the rollback began or the rollout ended.
func simulate(t *testing.T, layout string, errorRate float64, rollouts int) (rolledBack int, mean time.Duration) {
	v1, v2 := parseStack(t, "web image=web:1 route checked "+layout), parseStack(t, "web image=web:2 route checked "+layout)
	random := rand.New(rand.NewPCG(1, 2))
	for range rollouts {
		c := newCluster("n1")
		c.accept("v1", v1)
		c.run(time.Hour, c.over)
		c.accept("v2", v2)
		c.settle()
		(&proxy{random: random, rate: 20, newer: errorRate, older: 0.01}).run(c, time.Hour)
		r := c.record.Rollout
		if !c.over() {
			t.Fatalf("the rollout did not end:\n%s", &c.out)
		}
		rolledBack += number(r.Phase == swarm.PhaseRolledBack)
		mean += cmp.Or(r.Turned, r.Over).Sub(r.Began) / time.Duration(rollouts)
	}
	return rolledBack, mean.Round(100 * time.Millisecond)
}

func TestSimulatedRollouts(t *testing.T) {
	layouts := []string{"replicas=1 order=start-first", "replicas=2", "replicas=3", "replicas=3 order=start-first", "replicas=10", "replicas=3 canary=10:1m"}
	if !*allLayouts {
		layouts = layouts[:1] // gets the fewest requests
	}
	for _, layout := range layouts {
		const good, bad = 1000, 100
		caught, after := simulate(t, layout, 0.2, bad)
		wrong, took := simulate(t, layout, 0.01, good)
		t.Logf("%-28s  20%% errors: %d of %d rolled back, after %s;  1%% errors: %d of %d rolled back, rollout takes %s",
			layout, caught, bad, after, wrong, good, took)
		if caught*100 < bad*95 || wrong*1000 > good {
			t.Errorf("%s: want at least 95%% of the bad releases rolled back, and at most 0.1%% of the good ones", layout)
		}
	}
}

// The outage grows with the new version's share, so the new version has the higher error rate
// overall although it is never worse at any moment.
func TestRepeatedLooksDuringSharedOutageKeepSignificance(t *testing.T) {
	const runs, looks = 3000, 300
	random, wrong := rand.New(rand.NewPCG(3, 4)), 0
	for range runs {
		p := proxy{random: random, rate: 5}
		for look := range looks {
			share := 0.1 + 0.8*float64(look)/looks
			p.newer, p.older = share, share
			if p.send(share); significantlyWorse(p.report.Traffic) {
				wrong++
				break
			}
		}
	}
	if wrong > runs/1000 {
		t.Errorf("%d of %d equally good versions were found worse", wrong, runs)
	}
}

func TestSignificantlyWorse(t *testing.T) {
	of := func(failed, requests uint64) swarm.RequestCounts {
		return swarm.RequestCounts{Requests: requests, Failed: failed}
	}
	for _, tt := range []struct {
		name         string
		newer, older swarm.RequestCounts
		percent      uint64
		want         bool
	}{
		{"no requests", of(0, 0), of(0, 0), 50, false},
		{"too few failures", of(11, 50), of(0, 50), 50, false},
		{"enough failures", of(12, 50), of(0, 50), 50, true},
		{"too few for a canary", of(3, 10), of(0, 90), 10, false},
		{"enough for a canary", of(4, 10), of(0, 90), 10, true},
		{"total outage", of(900, 900), of(100, 100), 90, false},
		{"improvement", of(10, 500), of(400, 500), 50, false},
		{"significant but tiny", of(50, 100_000), of(0, 100_000), 50, false},
		{"significant but similar", of(52_000, 100_000), of(50_000, 100_000), 50, false},
		{"large counts", of(1e9, 2e9), of(1e6, 2e9), 50, true},
		{"the old version hangs", of(40, 50), swarm.RequestCounts{Requests: 10, Unanswered: 40}, 50, false},
	} {
		traffic := swarm.Traffic{New: tt.newer, Old: tt.older, Expected: (tt.newer.Failed + tt.older.Failed) * tt.percent * swarm.ShareScale / 100}
		if got := significantlyWorse(traffic); got != tt.want {
			t.Errorf("%s (%s): got %t", tt.name, traffic, got)
		}
	}
}

// requests plays a line such as "30s new=20 old=1": 20 requests a second, with error rates in percent.
func (s *story) requests(t *testing.T, line string) {
	if s.proxy == nil {
		s.proxy = &proxy{random: rand.New(rand.NewPCG(1, 2)), rate: 20}
	}
	var length string
	var newer, older float64
	if _, err := fmt.Sscanf(line, "%s new=%f old=%f", &length, &newer, &older); err != nil {
		t.Fatal(err)
	}
	s.proxy.newer, s.proxy.older = newer/100, older/100
	s.proxy.run(s.cluster, duration(t, length))
}
