package news

import (
	"maps"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestBlockedPathAndRecoveryAreReportedOnce(t *testing.T) {
	notified := map[string]string{}
	for i, step := range []struct {
		path swarm.PathState
		peer swarm.NodeState
		want string
	}{
		{swarm.PathUnknown, swarm.NodeReady, ""},
		{swarm.PathBlocked, swarm.NodeUnknown, ""},
		{swarm.PathBlocked, swarm.NodeReady, "node n1 cannot exchange container traffic with other nodes\n  " +
			"n1: cannot exchange container traffic with n2: VXLAN packets are dropped. Open 4789/udp between the nodes in every firewall"},
		{swarm.PathUnknown, swarm.NodeReady, ""},
		{swarm.PathBlocked, swarm.NodeReady, ""},
		{swarm.PathRelayed, swarm.NodeReady, "node n1 became reachable again"},
	} {
		paths := []swarm.PathReport{{Node: "n2", State: step.path, Port: 4789}}
		nodes := []swarm.Node{{ID: "n1", State: swarm.NodeReady, Description: swarm.NodeDescription{Paths: paths}}, {ID: "n2", State: step.peer}}
		states, found, _ := Find(Situation{Nodes: nodes}, notified)
		maps.Copy(notified, states)
		got := ""
		if len(found) > 0 {
			got = Compose(swarm.Outbox{News: found}, true).Text()
		}
		if got != step.want {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}
