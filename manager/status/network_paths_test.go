package status

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// twoNodeStack returns a healthy stack with web on n1 and db on n2. Node n3 has no tasks.
func twoNodeStack(t *testing.T) *story {
	t.Helper()
	s := newStory()
	for _, line := range [][2]string{
		{"stack v2", "db"}, {"stack v2", "web"},
		{"record", "accepted is=v2"}, {"record", "healthy is=v2"}, {"record", "rollout to=v2 phase=healthy"},
		{"nodes", "n1"}, {"nodes", "n2"}, {"nodes", "n3"}, {"tasks", "web.1 on=n1"}, {"tasks", "db.1 on=n2"},
	} {
		if err := s.read(line[0], line[1]); err != nil {
			t.Fatal(err)
		}
	}
	for i := range s.tasks {
		s.tasks[i].Addresses = []swarm.Address{{Network: "shop/default"}}
	}
	return s
}

func TestBlockedPathDegradesDependentStack(t *testing.T) {
	to := func(node string, state swarm.PathState) swarm.PathReport {
		return swarm.PathReport{Node: swarm.NodeID("id-" + node), State: state, Port: 4789}
	}
	wireGuard := swarm.PathReport{Node: "id-n2", State: swarm.PathBlocked, Port: 23770, Encrypted: true}
	for _, c := range []struct {
		name   string
		report swarm.PathReport // reported by n1
		change func(*story)
		want   []string
	}{
		{"blocked", to("n2", swarm.PathBlocked), nil, []string{
			"page: degraded", "NODE n1: cannot exchange container traffic with n2: VXLAN packets are dropped. Open 4789/udp",
			"status --wait: 2, ", "4789/udp between n1 and n2 is blocked",
		}},
		{"undecided", to("n2", swarm.PathUnknown), nil, []string{"page: unknown", "1/1 unknown\n  WAIT shop: db: 4789/udp between n1 and n2 is being probed → \nstatus --wait: goes on"}},
		{"relayed", to("n2", swarm.PathRelayed), nil, []string{"page: healthy", "1/1 healthy\nstatus --wait: 0"}},
		{"not needed", to("n3", swarm.PathBlocked), nil, []string{"page: healthy", "Open 4789/udp", "status --wait: 0"}},
		{"needed by a published port", to("n3", swarm.PathBlocked),
			func(s *story) { s.stacks["v2"].Services[1].Ports = []swarm.Port{{Published: 8080, Target: 80}} },
			[]string{"db 1/1 healthy", "web 1/1 degraded"}},
		{"peer is down", to("n3", swarm.PathBlocked), func(s *story) { s.nodes[2].State = swarm.NodeDown },
			[]string{"1/1 healthy\n  NODE n3: down for 0s → gitswarm node inspect n3\nstatus --wait: 0"}},
		{"WireGuard, not needed", wireGuard, nil, []string{"page: healthy", "Open 23770/udp"}},
		{"WireGuard", wireGuard, func(s *story) { s.stacks["v2"].Networks = []swarm.Network{{Name: "default", Encrypted: true}} },
			[]string{"page: degraded"}},
		{"mixed address families", to("n2", swarm.PathBlocked), func(s *story) { s.nodes[1].Description.DataPath = "2001:db8::2" },
			[]string{"one advertises IPv4 and the other IPv6"}},
	} {
		s := twoNodeStack(t)
		s.nodes[0].Description.Paths = []swarm.PathReport{c.report}
		if c.change != nil {
			c.change(s)
		}
		for _, want := range c.want {
			if got := s.says(); !strings.Contains(got, want) {
				t.Errorf("%s: output does not contain %q:\n%s", c.name, want, got)
			}
		}
	}
}

func TestBlockedPathsOfNodeShareOneLine(t *testing.T) {
	s := twoNodeStack(t)
	for i := range 2 {
		s.nodes[i].Description.Paths = []swarm.PathReport{{Node: "id-n3", State: swarm.PathBlocked, Port: 4789}}
		s.nodes[2].Description.Paths = append(s.nodes[2].Description.Paths, swarm.PathReport{Node: s.nodes[i].ID, State: swarm.PathUnknown, Port: 4789})
	}
	snap := Snapshot{Nodes: s.nodes}
	if found := snap.pathProblems(); len(found) != 1 || found[0].Subject != "n3" || !strings.Contains(found[0].Text, "with n1, n2:") {
		t.Errorf("pathProblems() = %+v, want one line for n3", found)
	}
	if got := strings.Join(snap.NodesOf("")[0].Paths, "|"); got != "n3: 4789/udp is blocked" {
		t.Errorf("paths of n1 = %q", got)
	}
}

func TestSubnetsOverlappingHostRoutesAreReported(t *testing.T) {
	networks := []swarm.AllocatedNetwork{{ID: "blog/default", Subnet: "10.0.1.0/24"}, {ID: "shop/default", Subnet: "10.0.0.0/24"}, {ID: "wiki/default", Subnet: "10.2.0.0/24"}}
	for route, want := range map[string]string{
		"10.0.0.0/16": "its route to 10.0.0.0/16 overlaps network shop/default (10.0.0.0/24); blog/default (10.0.1.0/24), which",
		"10.2.0.2/32": "address 10.2.0.2 overlaps network wiki/default (10.2.0.0/24), which",
		"10.1.0.0/16": "",
		"no prefix":   "",
	} {
		node := swarm.Node{ID: "n1", State: swarm.NodeReady, Description: swarm.NodeDescription{HostRoutes: []string{route}}}
		found := New(Snapshot{Now: newStory().now, Nodes: []swarm.Node{node}, Networks: networks}).Problems
		if len(found) != number(want != "") || want != "" && !strings.Contains(found[0].Text, want) {
			t.Errorf("%s: got %+v, want %q", route, found, want)
		}
	}
}
