package doctor

import (
	"fmt"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/network"
	netdoctor "github.com/gitswarm/gitswarm/nodeagent/network/doctor"
	"github.com/gitswarm/gitswarm/swarm"
)

var published = swarm.Port{Published: 8080, Target: 80, Protocol: swarm.TCP}

// monitorBehind returns a monitor of a manager whose firewall closes every port while *closed is set.
func monitorBehind(closed *bool) *Monitor {
	m := &Monitor{managing: func() uint16 { return 2377 }}
	m.firewall = func(ports []swarm.Port) (all []netdoctor.Finding, _ error) {
		for _, port := range ports {
			all = append(all, netdoctor.Finding{Code: netdoctor.CodePortClosed, Port: port, Outage: *closed})
		}
		return all, nil
	}
	m.check(time.Now())
	return m
}

func expectClosed(t *testing.T, m *Monitor, when, want string) {
	t.Helper()
	var ports []uint16
	for _, f := range m.Findings() {
		ports = append(ports, f.Port.Published)
	}
	if got := fmt.Sprint(ports); got != want {
		t.Errorf("%s: closed ports are %s, want %s", when, got, want)
	}
}

func TestOnlyPortsThatTheNodeNeedsAreReported(t *testing.T) {
	m := monitorBehind(new(true))
	config := network.Config{Node: "a", Nodes: []swarm.AssignedNode{{ID: "a"}}}
	m.NetworkChanged(config, nil)
	expectClosed(t, m, "alone", "[]")
	m.NetworkChanged(config, []swarm.Port{published})
	expectClosed(t, m, "at once after publishing", "[8080]")
	config.Nodes = append(config.Nodes, swarm.AssignedNode{ID: "b"})
	m.NetworkChanged(config, nil)
	expectClosed(t, m, "with a second node", "[2377]")
}

func TestFirewallReloadIsNotReported(t *testing.T) {
	closed := false
	m := monitorBehind(&closed)
	m.NetworkChanged(network.Config{}, []swarm.Port{published})
	for i, step := range []struct {
		closed, changes bool
		want            string
	}{
		{true, false, "[]"}, {false, false, "[]"}, // a reload
		{true, false, "[]"}, {true, true, "[8080]"}, {true, false, "[8080]"}, {false, true, "[]"},
	} {
		closed = step.closed
		if changed := m.check(time.Now()); changed != step.changes {
			t.Errorf("check %d: changed is %v", i, changed)
		}
		expectClosed(t, m, fmt.Sprint("check ", i), step.want)
	}
}

func TestFirewallThatIsBeingRepairedIsReportedOnlyIfThatLasts(t *testing.T) {
	closed := netdoctor.Finding{Code: netdoctor.CodePortClosed, Port: published, Outage: true}
	reloading := []netdoctor.Finding{{Code: netdoctor.CodeForwardDropped}, {Code: netdoctor.CodePortClosed, Port: published}}
	m, found, now := monitorBehind(new(false)), reloading, time.Now()
	m.firewall = func([]swarm.Port) ([]netdoctor.Finding, error) { return found, nil }
	m.NetworkChanged(network.Config{Endpoints: make([]network.Endpoint, 1)}, []swarm.Port{published})
	expectClosed(t, m, "with a first container during a reload", "[]")
	for _, step := range []struct {
		name   string
		found  []netdoctor.Finding
		checks int
		want   string // port 0 stands for container traffic
	}{
		{"a slow reload", reloading, 4, "[]"},
		{"a closed port", []netdoctor.Finding{closed}, 2, "[8080]"},
		{"another slow reload", reloading, 5, "[8080]"},
		{"the port is open, and the exceptions are still missing", reloading[:1], 1, "[]"},
		{"they stay missing", reloading[:1], 2, "[0]"},
		{"they are back", nil, 1, "[]"},
	} {
		found = step.found
		for range step.checks {
			now = now.Add(checkInterval)
			m.check(now)
		}
		expectClosed(t, m, step.name, step.want)
	}
}

func TestExpensiveCheckIsRepeatedOnlyWhileItFails(t *testing.T) {
	m, runs, now := monitorBehind(new(false)), 0, time.Now()
	m.checks = []watchedCheck{{passing: never, failing: time.Minute, namedCheck: namedCheck{"veth", func() Finding {
		if runs++; runs == 1 {
			return Fail("modprobe veth", "missing")
		}
		return Warn("", "of no consequence")
	}}}}
	if m.check(now); len(m.Findings()) != 1 || m.Findings()[0].Effect != swarm.HostUnfit {
		t.Fatalf("findings are %+v", m.Findings())
	}
	for range 30 {
		now = now.Add(checkInterval)
		m.check(now)
	}
	if runs != 2 || len(m.Findings()) != 0 {
		t.Errorf("the check ran %d times, and the findings are %+v", runs, m.Findings())
	}
}
