package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// firewalled is a cluster with one healthy replica, whose node reports a closed port until a given time.
type firewalled struct {
	blank
	until time.Time
}

var firewalledPort = swarm.Port{Published: 8080, Target: 80, Protocol: swarm.TCP}

func (firewalled) Stacks() []swarm.StackRecord {
	head := swarm.Rendered{Revision: "main@sha1:1", Content: "sha256:1"}
	return []swarm.StackRecord{{Name: "shop", Head: head, Accepted: head, Healthy: head, Rollout: swarm.Rollout{ID: 1, To: head, Phase: swarm.PhaseHealthy}}}
}

func (firewalled) Tasks(swarm.StackName) []swarm.Task {
	return []swarm.Task{{ID: "shop/web.1.a", Service: "shop/web", Slot: 1, Node: "a", Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: swarm.TaskHealthy}}}
}

func (f firewalled) Nodes() []swarm.Node {
	node := swarm.Node{ID: "a", State: swarm.NodeReady}
	if time.Now().Before(f.until) {
		node.Description.HostFindings = []swarm.HostFinding{{Effect: swarm.HostPortClosed, Port: firewalledPort}}
	}
	return []swarm.Node{node}
}

func TestWaitLetsNodesCheckTheirFirewallAgain(t *testing.T) {
	for name, c := range map[string]struct {
		closedFor, timeout time.Duration
		want               int
	}{
		"the port was just opened":     {12 * time.Second, time.Minute, CodeHealthy},
		"the port stays closed":        {30 * time.Second, time.Minute, CodeFailed},
		"closed, with a short timeout": {30 * time.Second, time.Second, CodeFailed},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := firewalled{until: time.Now().Add(c.closedFor)}
			server := New(Config{View: func() View { return cluster }, Changes: func() Changes { return still{} }})
			web := swarm.Service{Name: "web", Replicas: 1, Ports: []swarm.Port{firewalledPort}}
			server.contents.add("sha256:1", &swarm.Stack{Services: []swarm.Service{web}})
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			if outcome, err := server.await(ctx, Goal{}, func(any) error { return nil }); err != nil || outcome.Code != c.want {
				t.Errorf("%s: got %+v (%v), want code %d", name, outcome, err, c.want)
			}
		})
	}
}
