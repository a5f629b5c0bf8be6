package node

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestLeavingTwoManagersGetsAWarning(t *testing.T) {
	for _, test := range []struct{ nodes, leaving, want string }{
		{"m1 m2 m3 w1", "m3", "two managers, m1 and m2"},
		{"m1 m2 m3 w1", "id-m1", "gitswarm node promote w1"},
		{"m1 m2 m3 w1", "m3 w1", "gitswarm node add --role manager"},
		{"m1 m2 m3 m4 m5", "m1 m2 m3", "two managers, m4 and m5"},
		{"m1 m2 m3", "m2 m3", ""},
		{"m1 m2 m3 m4", "m4", ""},
		{"m1 m2 w1", "w1", ""},
	} {
		var nodes []status.Node
		for name := range strings.FieldsSeq(test.nodes) {
			node := status.Node{ID: "id-" + name, Hostname: name, Role: swarm.RoleWorker, State: string(swarm.NodeReady)}
			if name[0] == 'm' {
				node.Role = swarm.RoleManager
			}
			nodes = append(nodes, node)
		}
		if got := twoManagersWarning(nodes, strings.Fields(test.leaving)); !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%s without %s: got %q, want %q", test.nodes, test.leaving, got, test.want)
		}
	}
}
