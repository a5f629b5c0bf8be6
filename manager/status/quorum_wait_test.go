package status

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestRollbackNamesTheMemberThatItWaitsFor(t *testing.T) {
	content := &swarm.Stack{Services: []swarm.Service{{Name: "db", Mode: swarm.Replicated, Replicas: 2, Quorum: "db"}}}
	record := swarm.StackRecord{Name: "shop", Healthy: swarm.Rendered{Content: "v1"}, Rollout: swarm.Rollout{Phase: swarm.PhaseRollingBack}}
	s := Snapshot{
		Nodes:   []swarm.Node{{ID: "n1", State: swarm.NodeReady}},
		Content: func(swarm.Digest) (*swarm.Stack, bool) { return content, true },
		Tasks: map[swarm.StackName][]swarm.Task{"shop": {
			{Service: "shop/db", Slot: 1, Node: "n1", Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: swarm.TaskHealthy}},
		}},
	}
	if got := s.progress(record, Stack{}); !strings.HasSuffix(got, "quorum group db is waiting for db.2") {
		t.Errorf("got %q", got)
	}
}
