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

func TestPortCheckJudgesSockets(t *testing.T) {
	tcp := func(targets ...uint16) (ports []swarm.Port) {
		for _, target := range targets {
			ports = append(ports, swarm.Port{Target: target})
		}
		return ports
	}
	udp := swarm.Port{Target: 53, Protocol: swarm.UDP}
	socket := func(address string, port uint16, protocol swarm.Protocol) []swarm.Port {
		return []swarm.Port{{Address: address, Published: port, Protocol: protocol}}
	}
	web, dns := socket("", 80, swarm.TCP), socket("", 53, swarm.UDP)
	unused := portState{silent: "is not listening on port 80 yet", closed: swarm.ClosedPorts{Unused: "80"}}
	loopback := portState{closed: swarm.ClosedPorts{Loopback: "80"}}
	loopback.silent = loopback.closed.String()
	for name, c := range map[string]struct {
		check   portCheck
		sockets []swarm.Port
		checked bool
		want    portState
	}{
		"open":             {check: portCheck{published: tcp(80)}, sockets: web},
		"closed":           {check: portCheck{published: tcp(80)}, want: unused},
		"a closed route":   {check: portCheck{routed: tcp(80)}, want: unused},
		"wrong protocol":   {check: portCheck{published: tcp(80)}, sockets: socket("", 80, swarm.UDP), want: unused},
		"only UDP is open": {check: portCheck{published: append(tcp(80), udp)}, sockets: dns, want: unused},
		"loopback":         {check: portCheck{published: tcp(80)}, sockets: socket("127.0.0.1", 80, swarm.TCP), want: loopback},
		"IPv6 loopback":    {check: portCheck{published: tcp(80)}, sockets: socket("::1", 80, swarm.TCP), want: loopback},
		"one of two":       {check: portCheck{published: tcp(80, 81)}, sockets: web, want: portState{closed: swarm.ClosedPorts{Unused: "81"}}},
		"a health check":   {check: portCheck{published: tcp(80)}, checked: true, want: portState{closed: unused.closed}},
		"UDP is optional":  {check: portCheck{published: append(tcp(80), udp)}, sockets: web},
		"UDP alone":        {check: portCheck{published: []swarm.Port{udp}}, want: portState{unheard: "did not listen on port 53 within 10s"}},
		"both protocols":   {check: portCheck{published: append(tcp(53), udp)}, sockets: dns},
		"a range":          {check: portCheck{published: tcp(80, 3000, 3001, 3002, 3003, 3004)}, sockets: web},
		"a sidecar's port": {check: portCheck{published: tcp(80), optional: true}, want: portState{unheard: "did not listen on port 80 within 10s"}},
		"closed before": {
			check: portCheck{routed: tcp(80), closedBefore: []uint16{80}},
			want:  portState{unheard: "did not listen on port 80 within 10s", closed: unused.closed},
		},
		"another was closed": {check: portCheck{routed: tcp(80), closedBefore: []uint16{81}}, want: unused},
		"taken from Docker":  {check: portCheck{published: tcp(80, 81), all: true}, sockets: web, want: portState{silent: "is not listening on port 81 yet, which Docker still publishes"}},
	} {
		c.check.awaited = true
		if got := c.check.state(c.sockets, !c.checked, true, time.Minute); got != c.want {
			t.Errorf("%s: state = %+v, want %+v", name, got, c.want)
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
	publishing := func(n *node, port uint16, awaited bool) {
		n.network.NetNS = "/proc/self/ns/net"
		assignment := one(web, n.manager.spec(swarm.TaskSpec{Image: "late:1"}), swarm.DesiredRun)
		assignment.Services = []swarm.AssignedService{{ID: "shop/web", Ports: []swarm.Port{{Published: 80, Target: port}}}}
		assignment.Tasks[0].Startup.AwaitsPorts = awaited
		n.manager.assign(assignment)
	}

	bubble(t, func(n *node) {
		publishing(n, port, true)
		time.Sleep(time.Second)
		n.is(web, "healthy")
	})
	closed := testutil.ReservePort(t).Port()
	waits := fmt.Sprintf("starting, is not listening on port %d yet", closed)
	missed := fmt.Sprintf("healthy, did not listen on port %d within 10s", closed)
	bubble(t, func(n *node) { // a revision of release 0.5.0
		publishing(n, closed, false)
		time.Sleep(listenTimeout / 2)
		n.is(web, waits)
		time.Sleep(listenTimeout)
		n.is(web, missed)
		powerCycle(n)
		time.Sleep(aloneAfter + time.Second)
		n.is(web, missed) // no second wait after the reboot
	})
	bubble(t, func(n *node) {
		publishing(n, closed, true)
		time.Sleep(10 * listenTimeout)
		n.is(web, waits)
		n.stop()
		n.start()
		time.Sleep(listenTimeout)
		n.is(web, waits)
		late, err := net.Listen("tcp4", fmt.Sprint(":", closed))
		if err != nil {
			t.Fatal(err)
		}
		defer late.Close()
		time.Sleep(listenTimeout)
		n.is(web, "healthy")
	})
}
