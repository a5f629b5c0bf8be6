package reconciler

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// deployClosed accepts a stack and runs until its rollout is over. Running tasks with env=bad report the closed ports.
func deployClosed(t *testing.T, c *cluster, text string, closed swarm.ClosedPorts, opensAfter time.Duration) swarm.Rollout {
	t.Helper()
	c.accept("v", parseStack(t, text))
	for began := c.now; c.now.Sub(began) < time.Hour && !c.over(); c.settle() {
		c.run(time.Second, nil)
		for _, task := range c.tasks {
			if task.Status.State.Running() && strings.HasPrefix(c.specs[task.Spec].Env["V"], "bad") {
				if task.Status.Closed = closed; c.now.Sub(began) >= opensAfter {
					task.Status.Closed = swarm.ClosedPorts{}
				}
			}
		}
	}
	return c.record.Rollout
}

func TestRolloutWaitsForPortsAndFailsIfTheyStayClosed(t *testing.T) {
	const web = "web image=web:1 publish=80 default_order "
	unused, loopback := swarm.ClosedPorts{Unused: "80"}, swarm.ClosedPorts{Loopback: "80"}
	for name, test := range map[string]struct {
		from, to   string
		closed     swarm.ClosedPorts
		opensAfter time.Duration
		want       swarm.Phase
		seconds    int
		why        string
	}{
		"it opens late":        {web, web + "env=bad", unused, 100 * time.Second, swarm.PhaseHealthy, 100, ""},
		"it never opens":       {web, web + "env=bad", unused, forever, swarm.PhaseRolledBack, 120, "web.1 is not listening on port 80 after 2m0s"},
		"it is never ready":    {web, web + "image=silent:1 env=bad", unused, forever, swarm.PhaseRolledBack, 120, "is not listening on port 80"},
		"loopback":             {web, web + "env=bad", loopback, forever, swarm.PhaseRolledBack, 30, "make it listen on 0.0.0.0"},
		"a first deployment":   {"", web + "env=bad", loopback, forever, swarm.PhaseFailed, 30, "127.0.0.1"},
		"it was closed before": {web + "env=bad", web + "env=bad2", unused, forever, swarm.PhaseHealthy, 5, ""},
		"only the port is new": {"web env=bad", "web env=bad publish=80", unused, forever, swarm.PhaseRolledBack, 30, "port 80 after 30s"},
		"it is not published":  {web, web + "env=bad", swarm.ClosedPorts{Unused: "81"}, forever, swarm.PhaseHealthy, 5, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster("n1")
			c.acts = append(c.acts, parseAct(t, "silent:1: never healthy"))
			if test.from != "" {
				deployClosed(t, c, test.from, test.closed, 0)
			}
			var old []*swarm.Task
			for _, task := range c.tasks {
				if old = append(old, task); strings.Contains(test.from, "publish=80 default_order env=bad") {
					task.Status.Closed = test.closed
				}
			}
			r := deployClosed(t, c, test.to, test.closed, test.opensAfter)
			ended := r.Over
			if !r.Turned.IsZero() {
				ended = r.Turned
			}
			if took := int(ended.Sub(r.Began).Seconds()); r.Phase != test.want || took < test.seconds || took > test.seconds+5 || !strings.Contains(r.Why, test.why) {
				t.Errorf("%s after %d s: %s\n%s", r.Phase, took, r.Why, &c.out)
			}
			if test.want == swarm.PhaseRolledBack && old[0].Desired != swarm.DesiredRun {
				t.Errorf("the old replica was stopped:\n%s", &c.out)
			}
			if c.run(time.Minute, nil); c.record.Rollout.ID != r.ID {
				t.Errorf("another rollout began although nothing changed:\n%s", &c.out)
			}
		})
	}
}

func TestFailedFirstDeploymentsWithAClosedPortAreNotRetried(t *testing.T) {
	s := newSite()
	for _, version := range []string{"bad", "bad2"} {
		s.accept("v", parseStack(t, "web image=web:1 publish=80 default_order env="+version))
		before := s.record.Rollout.ID
		for range 600 {
			for _, task := range s.tasks {
				task.Status.Closed = swarm.ClosedPorts{Unused: "80"}
			}
			s.tick()
		}
		if r := s.record.Rollout; r.Phase != swarm.PhaseFailed || r.ID > before+1 {
			t.Fatalf("%s: rollout %d is %s:\n%s", version, r.ID, r.Phase, &s.out)
		}
	}
}
