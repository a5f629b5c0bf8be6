package news

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestFloatingIPAlertsFollowTheNodesReports(t *testing.T) {
	type report = swarm.FloatingIPReport
	const address = "192.0.2.10"
	for name, c := range map[string]struct {
		a, b report
		want []string
	}{
		"first election": {},
		"held":           {a: report{Holder: "a"}, b: report{Holder: "a"}},
		"vacant":         {a: report{Epoch: 1}, want: []string{"floating IP 192.0.2.10 is down", "majority"}},
		"unfit holder":   {a: report{Holder: "a", Problem: "quota"}, want: []string{"is down", "cannot serve it: quota"}},
		"unfit standby":  {b: report{Holder: "a", Problem: "quota"}, want: []string{"cannot move to b: quota"}},
		"firewall": {
			report{Holder: "a", Unreachable: []swarm.NodeID{"b"}}, report{Unreachable: []swarm.NodeID{"a"}},
			[]string{"between a and b", "23773/udp"},
		},
	} {
		cluster := Situation{FloatingIP: swarm.FloatingIP{Address: address, Voters: []swarm.NodeID{"a", "b"}}}
		for i, r := range []report{c.a, c.b} {
			id := cluster.FloatingIP.Voters[i]
			r.Address, r.Role = address, swarm.FloatingIPStandby
			cluster.FloatingIP.Members = append(cluster.FloatingIP.Members, swarm.FloatingIPMember{Node: id, Eligible: true})
			cluster.Nodes = append(cluster.Nodes, swarm.Node{ID: id, State: swarm.NodeReady, Description: swarm.NodeDescription{Hostname: string(id), FloatingIP: &r}})
		}
		_, found, _ := Find(cluster, nil)
		if len(found) != min(1, len(c.want)) {
			t.Fatalf("%s: got %+v", name, found)
		}
		for _, want := range c.want {
			if got := Compose(swarm.Outbox{News: found}, true).Text(); !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q in it", name, got, want)
			}
		}
	}
}
