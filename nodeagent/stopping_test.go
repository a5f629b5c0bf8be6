package nodeagent

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestTheNewestWordOnStoppingHoldsForWhatRuns: the container was made of a spec
// that says something else.
func TestTheNewestWordOnStoppingHoldsForWhatRuns(t *testing.T) {
	bubble(t, func(n *node) {
		spec := n.manager.spec(swarm.TaskSpec{StopGrace: time.Second, StopSignal: "SIGINT"})
		n.manager.assign(one(web, spec, swarm.DesiredRun))
		n.runtime.Told()

		later := one(web, spec, swarm.DesiredRun)
		later.Tasks[0].Stopping = swarm.Stopping{Grace: time.Minute}
		n.manager.assign(later)
		n.told()
		n.manager.assign(swarm.Assignment{}) // its word is the last one
		n.told("stop shop/web.1.a SIGINT 1m0s", "remove shop/web.1.a")
	})
}

// TestAContainerRunsOnWhenDockerGetsItsPorts: it has requests to finish.
func TestAContainerRunsOnWhenDockerGetsItsPorts(t *testing.T) {
	bubble(t, func(n *node) {
		spec := n.manager.spec(swarm.TaskSpec{HostPorts: []swarm.Port{{Published: 8080}}})
		for _, step := range []struct {
			gives bool
			want  string
		}{{false, "endpoint shop/web.1.a :8080"}, {true, "endpoint shop/web.1.a"}} {
			assignment := one(web, spec, swarm.DesiredRun)
			assignment.Tasks[0].TakesPorts, assignment.Tasks[0].GivesPorts = true, step.gives
			n.manager.assign(assignment)
			n.is(web, "healthy")
			if got := n.network.String(); got != step.want {
				t.Errorf("network is %q, want %q", got, step.want)
			}
		}
	})
}
