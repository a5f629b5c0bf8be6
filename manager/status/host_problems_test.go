package status

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestFirewallCutsAStackOffOnlyIfNoWayInIsLeft(t *testing.T) {
	port := func(number uint16) swarm.Port { return swarm.Port{Published: number, Target: 80, Protocol: swarm.TCP} }
	closed := func(numbers ...uint16) (all []swarm.HostFinding) {
		for _, number := range numbers {
			all = append(all, swarm.HostFinding{Effect: swarm.HostPortClosed, Port: port(number), Text: "closed", Remedy: "open it"})
		}
		return all
	}
	forwarding := []swarm.HostFinding{{Effect: swarm.HostForwardingBlocked, Text: "dropped", Remedy: "open it"}}
	content := &swarm.Stack{Services: []swarm.Service{
		{Name: "web", Routes: []swarm.Route{{Name: "site"}}},
		{Name: "db", Ports: []swarm.Port{port(5432), {Published: 9000, Target: 1, Address: "127.0.0.1"}}},
	}}
	record := swarm.StackRecord{Name: "shop", Healthy: swarm.Rendered{Content: "c"}, Accepted: swarm.Rendered{Content: "c"}}
	for name, c := range map[string]struct {
		a, b          []swarm.HostFinding
		local, cutOff bool
	}{
		"every port on every node":            {a: closed(80, 5432), b: closed(80, 5432), cutOff: true},
		"only the database's port":            {a: closed(5432), b: closed(5432)},
		"one node is open, or too old to say": {a: closed(80, 5432)},
		"a local cluster":                     {a: closed(80, 5432), b: closed(80, 5432), local: true},
		"forwarding on the replica's node":    {a: forwarding, cutOff: true},
		"forwarding on another node":          {b: forwarding},
	} {
		node := func(id swarm.NodeID, findings []swarm.HostFinding) swarm.Node {
			proxy := []swarm.HostPort{{Port: swarm.Port{Published: 80, Protocol: swarm.TCP, Host: true}}}
			return swarm.Node{ID: id, State: swarm.NodeReady, Description: swarm.NodeDescription{HostPorts: proxy, HostFindings: findings}}
		}
		s := Snapshot{
			Stacks: []swarm.StackRecord{record}, Nodes: []swarm.Node{node("a", c.a), node("b", c.b)}, local: c.local,
			Content: func(swarm.Digest) (*swarm.Stack, bool) { return content, true },
			Tasks: map[swarm.StackName][]swarm.Task{
				"shop": {{Service: "shop/web", Node: "a", Status: swarm.TaskStatus{State: swarm.TaskHealthy}}},
			},
		}
		if cause, _ := s.unreachable(record, content.Services[0]); strings.HasSuffix(cause, "→ open it") != c.cutOff {
			t.Errorf("%s: the cause is %q", name, cause)
		}
		if got, want := len(s.hostProblems()), len(c.a)+len(c.b); got != want {
			t.Errorf("%s: %d problems, want %d", name, got, want)
		}
	}
}

func TestRarelyUsedControllerIsNoProblemUntilAServiceNeedsIt(t *testing.T) {
	content := &swarm.Stack{Services: []swarm.Service{{Name: "web"}}}
	findings := []swarm.HostFinding{{Effect: swarm.HostLimitsIgnored, Controllers: []string{"cpuset"}}}
	s := Snapshot{
		Stacks:  []swarm.StackRecord{{Name: "shop", Healthy: swarm.Rendered{Content: "c"}, Accepted: swarm.Rendered{Content: "c"}}},
		Nodes:   []swarm.Node{{ID: "a", State: swarm.NodeReady, Description: swarm.NodeDescription{HostFindings: findings}}},
		Content: func(swarm.Digest) (*swarm.Stack, bool) { return content, true },
		Tasks: map[swarm.StackName][]swarm.Task{
			"shop": {{Service: "shop/web", Node: "a", Status: swarm.TaskStatus{State: swarm.TaskHealthy}}},
		},
	}
	if found := s.hostProblems(); len(found) != 0 {
		t.Errorf("got %+v, want no problem", found)
	}
	content.Services[0].Task.Share.CPUSet = "0"
	if found := s.hostProblems(); len(found) != 1 || !strings.Contains(found[0].Text, "ignores the limits of shop/web") {
		t.Errorf("got %+v, want the service to be named", found)
	}
}
