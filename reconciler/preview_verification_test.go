package reconciler

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestPreviewWithAFailingFrontPageFailsWithinMinutes(t *testing.T) {
	const good, bad = "web image=web:1 port=80", "web image=web:2 port=80 env=bad deadline=10m" // the loader sets the default
	for name, c := range map[string]struct {
		before, commit string
		root           func(time.Duration) int
		want           swarm.Phase
	}{
		"first deployment, 500":      {"", bad, fails(500, forever), swarm.PhaseFailed},
		"first deployment, refused":  {"", bad, fails(502, forever), swarm.PhaseFailed},
		"update, 500":                {good, bad, fails(500, forever), swarm.PhaseRolledBack},
		"update, refused":            {good, bad, fails(502, forever), swarm.PhaseRolledBack},
		"slow start":                 {"", bad, fails(502, 90*time.Second), swarm.PhaseHealthy},
		"with a deadline of its own": {"", bad + " deadline=20m", fails(502, forever), swarm.PhaseProgressing},
	} {
		s := newSite()
		s.record.Preview, s.root = &swarm.Preview{Name: "pr-1"}, c.root
		s.nodes["n1"].Description.FailingRoutes = []swarm.FailingRoute{{Service: "shop/web"}}
		if c.before != "" {
			s.deploy(t, c.before, time.Hour)
		}
		if r := s.deploy(t, c.commit, 3*time.Minute); r.Phase != c.want {
			t.Errorf("%s: the rollout is %s (%s), want %s", name, r.Phase, r.Why, c.want)
		}
	}
}

func TestPreviewRecoversWithTheRolloutThatCuresIt(t *testing.T) {
	for commit, want := range map[string]string{"web port=80 env=2": "healthy", "web port=80 env=bad2": ""} {
		s := newSite()
		s.record.Preview = &swarm.Preview{Name: "pr-1"}
		s.deploy(t, "web port=80 env=bad", time.Hour)
		s.root, s.record.Told = fails(500, forever), "degraded"
		told, check := "", s.check
		s.check = func(c *cluster, d swarm.Decision) {
			check(c, d)
			told += d.Told
		}
		if r := s.deploy(t, commit, time.Hour); r.Phase != swarm.PhaseHealthy || told != want {
			t.Errorf("%s: the rollout is %s and reports %q, want %q", commit, r.Phase, told, want)
		}
	}
}
