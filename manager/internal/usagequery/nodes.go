package usagequery

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
	"github.com/gitswarm/gitswarm/swarm"
)

// topOfNode is how many services get points on a node's chart, by memory and by CPU each.
const topOfNode = 8

// Directory names the services that a caller may see.
type Directory struct {
	Stacks map[string]Stack          // the existing ones, by swarm.LogOwner.Key
	Sees   func(swarm.SourceID) bool // for stacks that were removed; "" is a stack without a known source
}

// namer returns a function that gives STACK/SERVICE as it is called now, or "" if the service is hidden.
func (d Directory) namer(reports []usage.Report) func(usage.Key) string {
	owned := func(key usage.Key) string {
		if stack, exists := d.Stacks[key.Owner.Key]; exists {
			return string(swarm.NewServiceID(stack.Selector.Stack, stack.nameOf(key)))
		}
		if d.Sees(key.Owner.Source) {
			return string(key.Service)
		}
		return ""
	}
	// Requests that another node proxied belong to the service that last ran under their name.
	latest := map[swarm.ServiceID]*usage.Series{}
	for _, report := range reports {
		for i := range report.Services {
			series := &report.Services[i]
			if other := latest[series.Key.Service]; other == nil || series.Total[usage.Last] > other.Total[usage.Last] {
				latest[series.Key.Service] = series
			}
		}
	}
	owners := d.ownersByName()
	return func(key usage.Key) string {
		if key.Owner.Key == "" {
			key = latest[key.Service].Key
		}
		if key.Owner.Key == "" && d.Sees("") { // it ran on none of these nodes, so only its name is known
			key.Owner.Key = owners[key.Service.Stack()]
		}
		return owned(key)
	}
}

// ownersByName returns the keys of the existing stacks by their names, including former ones that are not in use.
func (d Directory) ownersByName() map[swarm.StackName]string {
	owners := map[swarm.StackName]string{}
	for _, key := range slices.Sorted(maps.Keys(d.Stacks)) {
		for name := range d.Stacks[key].formerNames {
			owners[name] = cmp.Or(owners[name], key)
		}
		owners[d.Stacks[key].Selector.Stack] = key
	}
	return owners
}

// NodeCharts returns the usage of the nodes in the windows of Steps, and that of the services that used most.
func (c Cluster) NodeCharts(ctx context.Context, names Directory, windows []usage.Window) chart.NodeUsage {
	return c.nodeUsage(ctx, names, usage.Range{Windows: windows, Top: topOfNode})
}

// Overview returns the totals of each node and each service over the windows of Steps.
func (c Cluster) Overview(ctx context.Context, names Directory, windows []usage.Window) chart.NodeUsage {
	return c.nodeUsage(ctx, names, usage.Range{Windows: []usage.Window{whole(windows)}})
}

func (c Cluster) nodeUsage(ctx context.Context, names Directory, query usage.Range) chart.NodeUsage {
	reports, unavailable := c.read(ctx, query)
	out := chart.NodeUsage{Nodes: map[string][]usage.NodePoint{}}
	for i, report := range reports {
		points := []usage.NodePoint{}
		for n, window := range query.Windows {
			if host := cmp.Or(report.Host.Points[n], new(usage.Totals)); host[usage.MemoryLimit] > 0 {
				points = append(points, host.NodePoint(window.Since))
			}
		}
		out.Nodes[string(c.Nodes[i].ID)] = points
	}
	out.Services, out.Range = present(group(reports, names.namer(reports)), query.Windows, unavailable)
	return out
}
