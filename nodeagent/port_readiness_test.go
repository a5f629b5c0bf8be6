package nodeagent

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestPortCheckRequiresReachableListeners(t *testing.T) {
	ports := []swarm.Port{{Target: 80, Published: 8080}, {Target: 53, Published: 53, Protocol: swarm.UDP}}
	web, dns := swarm.Port{Published: 80, Protocol: swarm.TCP}, swarm.Port{Published: 53, Protocol: swarm.UDP}
	loopback := web
	loopback.Address = "127.0.0.1"
	for name, c := range map[string]struct {
		sockets  []swarm.Port
		all, one bool
	}{
		"both":            {[]swarm.Port{web, dns}, true, true},
		"one of them":     {[]swarm.Port{web}, false, true},
		"one on loopback": {[]swarm.Port{loopback, dns}, false, true},
		"loopback only":   {[]swarm.Port{loopback}, false, false},
		"wrong protocol":  {[]swarm.Port{{Published: 80, Protocol: swarm.UDP}}, false, false},
		"nowhere":         {nil, false, false},
	} {
		for all, want := range map[bool]bool{true: c.all, false: c.one} {
			if got := (portCheck{ports: ports, all: all}).passes(c.sockets); got != want {
				t.Errorf("%s, all=%v: passes = %v", name, all, got)
			}
		}
	}
}

func TestTaskWithoutHealthCheckIsHealthyOnceListening(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	listener, err := net.Listen("tcp4", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	port := uint16(listener.Addr().(*net.TCPAddr).Port)
	publishing := func(n *node, port uint16) {
		n.network.NetNS = "/proc/self/ns/net"
		assignment := one(web, n.manager.spec(swarm.TaskSpec{Image: "late:1"}), swarm.DesiredRun)
		assignment.Services = []swarm.AssignedService{{ID: "shop/web", Ports: []swarm.Port{{Published: 80, Target: port}}}}
		n.manager.assign(assignment)
	}

	bubble(t, func(n *node) {
		publishing(n, port)
		time.Sleep(time.Second)
		n.is(web, "healthy")
	})
	closed := testutil.ReservePort(t).Port()
	missed := fmt.Sprintf("healthy, did not listen on port %d within 10s", closed)
	bubble(t, func(n *node) {
		publishing(n, closed)
		time.Sleep(listenTimeout / 2)
		n.is(web, fmt.Sprintf("starting, is not listening on port %d yet", closed))
		time.Sleep(listenTimeout)
		n.is(web, missed)
		powerCycle(n)
		time.Sleep(aloneAfter + time.Second)
		n.is(web, missed) // no second wait after the reboot
		late, err := net.Listen("tcp4", fmt.Sprint(":", closed))
		if err != nil {
			t.Fatal(err)
		}
		defer late.Close()
		time.Sleep(listenTimeout)
		n.is(web, "healthy")
	})
}
