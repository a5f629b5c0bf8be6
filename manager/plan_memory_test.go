package manager

import (
	"context"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// peakNodes is a node on which a replica of shop/web has used 400 MiB.
type peakNodes struct{ queries int }

func (n *peakNodes) UsageHistories(context.Context, []swarm.Node, usage.Query) []usage.History {
	n.queries++
	web := usage.Series{Key: usage.Key{Service: "shop/web"}}
	web.Total[usage.ReplicaPeak] = 400 << 10
	return []usage.History{{Report: &usage.Report{Services: []usage.Series{web}}}}
}

func TestPlanWarnsOfAMemoryLimitBelowLastWeeksPeak(t *testing.T) {
	limited := func(mib int64) *swarm.Stack {
		return &swarm.Stack{Services: []swarm.Service{{Name: "web", Task: swarm.TaskSpec{Limits: swarm.Resources{Memory: mib << 20}}}}}
	}
	for _, tt := range []struct {
		before, after int64
		warns         bool
		queries       int
	}{{0, 256, true, 1}, {1024, 399, true, 1}, {128, 256, true, 1}, {1024, 400, false, 1}, {256, 256, false, 0}, {256, 0, false, 0}} {
		nodes := new(peakNodes)
		plan := reconciler.View{Previous: limited(tt.before), Accepted: limited(tt.after), Nodes: []swarm.Node{{ID: "n1"}}}
		found := lowMemoryLimits(t.Context(), nodes, plan)
		warns := len(found) == 1 && strings.Contains(found[0].Text, "web used 400.0MiB") && strings.HasSuffix(found[0].Text, " 512M")
		if warns != tt.warns || len(found) > 0 && !warns || nodes.queries != tt.queries {
			t.Errorf("%+v: got %+v after %d queries", tt, found, nodes.queries)
		}
	}
}
