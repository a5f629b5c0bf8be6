package status

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestServiceWithoutItsHostDirectoryWaitsForTheOperator(t *testing.T) {
	now := time.Date(2026, 6, 1, 12, 30, 0, 0, time.UTC)
	rendered := swarm.Rendered{Content: "sha256:1"}
	for dataNode, blocked := range map[swarm.NodeID]bool{"lost": true, "": false} {
		found := Snapshot{
			Now:    now,
			Nodes:  []swarm.Node{{ID: "new", State: swarm.NodeReady}, {ID: "lost", State: swarm.NodeDown}},
			Stacks: []swarm.StackRecord{{Name: "shop", Accepted: rendered, Healthy: rendered}},
			Content: func(swarm.Digest) (*swarm.Stack, bool) {
				return &swarm.Stack{Services: []swarm.Service{{Name: "db", Replicas: 1}}}, true
			},
			Tasks: map[swarm.StackName][]swarm.Task{"shop": {{
				Service: "shop/db", Slot: 1, Node: "new", DataNode: dataNode,
				Status: swarm.TaskStatus{State: swarm.TaskRejected, Cause: swarm.CauseEnvironment, Since: now},
			}}},
		}.Unserved(now.Add(-time.Minute))
		if len(found) != 1 || found[0].Blocked != blocked {
			t.Errorf("with data on %q: got %+v, want blocked %t", dataNode, found, blocked)
		}
	}
}
