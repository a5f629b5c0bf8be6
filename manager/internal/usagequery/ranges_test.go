package usagequery

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestRangeHasTheNewestMemoryLimit(t *testing.T) {
	c, nodes := newCluster(t, 1)
	for i, limit := range []int64{300 * mib, 100 * mib} {
		frame := usage.Frame{Start: start.Add(time.Duration(i) * usage.Interval), Host: usage.Totals{usage.Observed: 15_000}}
		*frame.Of(web) = usage.Totals{usage.Observed: 15_000, usage.MemoryLimit: limit >> 10}
		nodes[0].Append(frame)
	}
	total := c.Chart(t.Context(), StackOf(shop, nil), Steps(start, time.Time{}, start.Add(time.Minute))).Range.Totals["web"]
	if total.MemoryLimit != 100*mib {
		t.Errorf("limit = %d, want the 100 MiB to which it was lowered", total.MemoryLimit)
	}
}

func TestNodeThatOnlyProxiesAServiceListsItUnderItsCurrentName(t *testing.T) {
	c, nodes := newCluster(t, 1)
	record(nodes[0], 0, time.Minute, steady(sample{key: usage.Key{Service: "shop/web"}, requests: 15}))
	record(nodes[0], time.Minute, 2*time.Minute, steady(sample{key: usage.Key{Service: "store/front"}, requests: 15}))
	now := shop
	now.Name, now.FormerNames = "store", map[swarm.StackName]uint64{"shop": 1}
	now.ServiceRenames = []swarm.ServiceRename{{From: "web", To: "front"}}
	stacks := map[string]Stack{web.Owner.Key: StackOf(now, &swarm.Stack{Services: []swarm.Service{{Name: "front"}}})}
	for unrestricted, want := range map[bool]string{true: "[store/front]", false: "[]"} {
		names := Directory{stacks, func(s swarm.SourceID) bool { return unrestricted || s == "apps" }}
		if got := fmt.Sprint(slices.Sorted(maps.Keys(c.NodeCharts(t.Context(), names, firstHour).Range.Totals))); got != want {
			t.Errorf("unrestricted %v: the node has %s, want %s", unrestricted, got, want)
		}
	}
}
