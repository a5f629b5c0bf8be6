package nodeagent

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/swarm"
)

// Draining lasts at most for the stop grace period.
func TestReplicaDrainsRequestsBeforeStopSignal(t *testing.T) {
	const grace = time.Minute
	for _, c := range []struct {
		name     string
		duration time.Duration // of the in-flight request
		err      error         // returned by RoutedConnections
		signal   time.Duration
	}{
		{name: "no request"},
		{name: "a slow request", duration: 20 * time.Second, signal: 20 * time.Second},
		{name: "a websocket", duration: time.Hour, signal: grace},
		{name: "requests that cannot be counted", duration: time.Hour, err: errors.New("no namespace")},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(n *node) {
				var done atomic.Bool
				n.network.Routed = func(task swarm.TaskID, ports []uint16) (int, error) {
					if done.Load() || task != web || !slices.Equal(ports, []uint16{8080}) {
						return 0, nil
					}
					return 1, c.err
				}
				stop := withRoute(n, grace)

				done.Store(c.duration == 0)
				defer time.AfterFunc(c.duration, func() { done.Store(true) }).Stop()
				n.manager.assign(stop)
				synctest.Wait()
				if got := n.network.Backends("shop/web"); len(got) != 0 {
					n.t.Errorf("backends = %v, want none", got)
				}
				if c.signal > 0 {
					time.Sleep(c.signal - time.Millisecond)
					synctest.Wait()
					n.told()
				}
				time.Sleep(time.Millisecond + drainPollInterval)
				synctest.Wait()
				n.told("stop shop/web.1.a  1m0s")
			})
		})
	}
}

func TestAPublishedPortIsDrainedOnlyWhileAnotherReplicaServes(t *testing.T) {
	for other, wait := range map[swarm.TaskID]time.Duration{web: 0, "shop/web.1.b": time.Minute} {
		bubble(t, func(n *node) {
			n.network.Routed = func(_ swarm.TaskID, ports []uint16) (int, error) { return slices.Index(ports, 80) + 1, nil }
			stop := withRoute(n, time.Minute)
			stop.Services = []swarm.AssignedService{{ID: "shop/web", Backends: []swarm.Backend{{Task: other}}, Ports: []swarm.Port{{Published: 8080, Target: 80}}}}
			n.manager.assign(stop)
			if wait > 0 {
				time.Sleep(wait - time.Millisecond)
				synctest.Wait()
				n.told()
			}
			time.Sleep(time.Millisecond + drainPollInterval)
			synctest.Wait()
			n.told("stop shop/web.1.a  1m0s")
		})
	}
}

var _ connectionCounter = (*agenttest.Network)(nil)

// withRoute starts a replica that has a route and returns the assignment that stops it.
func withRoute(n *node, grace time.Duration) (stop swarm.Assignment) {
	spec := n.manager.spec(swarm.TaskSpec{StopGrace: grace})
	run, stop := one(web, spec, swarm.DesiredRun), one(web, spec, swarm.DesiredStop)
	run.Services = []swarm.AssignedService{{ID: "shop/web", Backends: []swarm.Backend{{Task: web}}, Routes: []swarm.Route{{Name: "web", Port: 8080, Plain: true}}}}
	stop.Services = run.Services // the managers have not removed the backend yet
	n.manager.assign(run)
	n.is(web, "healthy")
	n.manager.assign(run)
	if got := n.network.Backends("shop/web"); !slices.Equal(got, []swarm.TaskID{web}) {
		n.t.Fatalf("backends are %v", got)
	}
	n.runtime.Told()
	return stop
}
