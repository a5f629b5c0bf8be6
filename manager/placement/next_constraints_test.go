package placement

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestDataMayGoWhereAWaitingRolloutNeedsIt(t *testing.T) {
	pinnedTo := func(node string) *swarm.Stack {
		return &swarm.Stack{Services: []swarm.Service{{Name: "db", Constraints: []string{"node.id==" + node}}}}
	}
	for name, tt := range map[string]struct {
		phase swarm.Phase
		old   swarm.NodeState
		to    swarm.NodeID
		want  string
	}{
		"to the new node":             {swarm.PhaseWaiting, swarm.NodeReady, "new", "node.id==new"},
		"in place":                    {swarm.PhaseWaiting, swarm.NodeReady, "old", "node.id==old"},
		"anywhere, old node is up":    {swarm.PhaseWaiting, swarm.NodeReady, "", "node.id==old"},
		"anywhere, old node is down":  {swarm.PhaseWaiting, swarm.NodeDown, "", "node.id==new"},
		"the rollout was rolled back": {swarm.PhaseRolledBack, swarm.NodeReady, "new", "node.id==old"},
	} {
		view := reconciler.View{
			Healthy: pinnedTo("old"), Accepted: pinnedTo("new"),
			Nodes: []swarm.Node{{ID: "new", State: swarm.NodeReady}, {ID: "old", State: tt.old}},
		}
		view.Record.Rollout.Phase = tt.phase
		service := swarm.Service{Name: "db", Constraints: []string{"node.id==old", "node.id!=taken"}}
		if got := restoreConstraints(view, service, tt.to); len(got) != 2 || !slices.Contains(got, tt.want) || !slices.Contains(got, "node.id!=taken") {
			t.Errorf("%s: got %q, want %q and the restore's own constraint", name, got, tt.want)
		}
	}
}
