package network

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/swarm"
)

// trace goes from the client to all replicas of the shop's web service.
func (t *cluster) trace(port uint16) swarm.Trace {
	t.t.Helper()
	request := swarm.TraceRequest{Task: client, Name: "web", VIP: "10.20.0.2", Port: port}
	for i := 1; i <= 3; i++ {
		target := swarm.TraceTarget{IP: fmt.Sprintf("10.20.0.%d", 10+i), Node: swarm.NodeID(nodeAt(t.where[swarm.TaskID(web(i))]))}
		request.Targets = append(request.Targets, target)
	}
	var found swarm.Trace
	_, took := unloadedTime(t.t, func() {
		var err error
		found, err = t.network.Trace(t.t.Context(), request)
		check(t.t, err)
	})
	if took > 4*time.Second {
		t.t.Errorf("it took %v", took)
	}
	return found
}

// brief is what of a trace does not change from one to the next.
func brief(found swarm.Trace) string {
	text := func(a swarm.Attempt) string {
		switch {
		case a.OK:
			return "yes"
		case a.Silent():
			return "silent"
		case a.Took == 0:
			return "-"
		}
		return a.Why
	}
	lines := []string{fmt.Sprintf("name %s %v, leads to %v", text(found.Lookup), found.Named, found.Behind)}
	for _, t := range found.Targets {
		lines = append(lines, fmt.Sprintf("echo %s, node %s, %d bytes %s, largest %d, port %s",
			text(t.Echo), text(t.Node), t.Size, text(t.Full), t.Largest, text(t.Connect)))
	}
	return strings.Join(lines, "\n")
}

// finds compares a trace with what is wanted of its name and of each target.
func (t *cluster) finds(claim string, found swarm.Trace, targets ...string) {
	t.t.Helper()
	want := "name yes [10.20.0.2], leads to [10.20.0.11 10.20.0.12 10.20.0.13]\n" + strings.Join(targets, "\n")
	if got := brief(found); got != want {
		t.t.Errorf("%s: got\n%s\nwant\n%s", claim, got, want)
	}
}

func TestATraceTellsWhereAPathBreaks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name           string
		encrypted, six bool
		size, less     int // the network's packets, and what is left of them where 100 bytes less pass between hosts
		port           string
	}{
		{"in clear", false, false, 1450, 1350, "4789"},
		{"encrypted", true, false, 1390, 1320, "51820"},
		{"by IPv6", false, true, 1430, 1320, "4789"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel() // most of the time is spent on waiting for answers
			m := newCluster(t, 4)
			if c.six {
				m.useIPv6()
			}
			m.openShop(c.encrypted)
			well := fmt.Sprintf("echo yes, node -, %d bytes yes, largest 0, port ", c.size)
			m.finds("all is well", m.trace(80), well+"yes", well+"yes", well+"yes")
			m.finds("without a port", m.trace(0), well+"-", well+"-", well+"-")
			m.finds("nothing listens", m.trace(81), well+"connection refused", well+"connection refused", well+"connection refused")

			m.onTheWire("ip", "link", "set", "p2", "mtu", "1400")
			m.finds("large packets are lost", m.trace(80), well+"yes",
				fmt.Sprintf("echo yes, node -, %d bytes silent, largest %d, port yes", c.size, c.less), well+"yes")
			m.onTheWire("ip", "link", "set", "p2", "mtu", "1500")

			m.hosts[2].run("host", "nft", "add table inet foreign; add chain inet foreign input { type filter hook input priority -10; }; "+
				"add rule inet foreign input udp dport "+c.port+" drop")
			m.finds("a firewall drops "+c.port, m.trace(80), well+"yes", well+"yes",
				fmt.Sprintf("echo silent, node yes, %d bytes -, largest 0, port silent", c.size))
			m.onTheWire("ip", "link", "set", "p3", "down")
			m.finds("a host is cut off", m.trace(0), well+"-", well+"-",
				fmt.Sprintf("echo silent, node silent, %d bytes -, largest 0, port -", c.size))
		})
	}
}

// TestATraceCutsNoPacketUp loses large packets on their way there alone. Once a
// router has said so, the kernel would send them in pieces, which pass.
func TestATraceCutsNoPacketUp(t *testing.T) {
	t.Parallel()
	m := newShopCluster(t, false)
	m.hosts[1].run("host", "nft", "add table inet foreign; add chain inet foreign input { type filter hook input priority -10; }; "+
		"add rule inet foreign input udp dport 4789 udp length > 1380 drop")
	m.run(client, "ip", "route", "add", "10.20.0.12", "dev", "eth0", "mtu", "1000")
	if found := m.trace(0).Targets[1]; !found.Echo.OK || !found.Full.Silent() || found.Largest != 1350 {
		t.Errorf("it found %+v", found)
	}
}

// onTheWire runs a command between the hosts.
func (t *cluster) onTheWire(args ...string) {
	t.t.Helper()
	check(t.t, namespace.Enter(t.wire, func() error { return exec.Command(args[0], args[1:]...).Run() }))
}

func TestATraceOfAStrangerIsRefused(t *testing.T) {
	t.Parallel()
	l := newRestrictedShop(t)
	for from, want := range map[string]string{web(1): "", mailer: "no route to host"} {
		found, err := l.network.Trace(t.Context(), swarm.TraceRequest{
			Task: swarm.TaskID(from), Name: "db", VIP: "10.20.0.3", Targets: []swarm.TraceTarget{{IP: "10.20.0.12", Node: "n1"}}, Port: 80,
		})
		check(t, err)
		if !slices.Equal(found.Named, []string{"10.20.0.3"}) || found.Targets[0].Echo.Why != want || found.Targets[0].Connect.Why != want {
			t.Errorf("from %s: %s", from, brief(found))
		}
	}
}

func TestATraceSaysWhatItCannotAsk(t *testing.T) {
	t.Parallel()
	l := newRestrictedShop(t)
	found, err := l.network.Trace(t.Context(), swarm.TraceRequest{Task: mailer, Name: "db.7", VIP: "10.20.0.77", Targets: []swarm.TraceTarget{{IP: "10.88.0.1"}}})
	check(t, err)
	if found.Lookup.Why != "NXDOMAIN" || len(found.Behind) > 0 || found.Targets[0].Echo.OK {
		t.Errorf("it found %s", brief(found))
	}
	for claim, r := range map[string]swarm.TraceRequest{
		"at a task that is not there":         {Task: "shop/gone.1.a"},
		"to more targets than a trace may":    {Task: mailer, Targets: make([]swarm.TraceTarget, swarm.MaxTraced+1)},
		"to a name, which others had to know": {Task: mailer, Targets: []swarm.TraceTarget{{IP: "example.com"}}},
	} {
		if _, err := l.network.Trace(t.Context(), r); err == nil {
			t.Error("it went " + claim)
		}
	}
}
