// Package usagequery asks the nodes for their usage history and merges it into charts, totals and
// comparisons. It stores nothing, and a node that does not respond never makes it fail.
package usagequery

import (
	"cmp"
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
	"github.com/gitswarm/gitswarm/swarm"
)

// Streams queries nodes. *dispatcher.Dispatcher implements it.
type Streams interface {
	UsageHistories(context.Context, []swarm.Node, usage.Query) []usage.History
}

// Cluster is the nodes to ask. Any node may have run a stack's tasks, or proxied its requests.
type Cluster struct {
	Streams Streams
	Nodes   []swarm.Node
}

// read returns the report of each node, which is empty for those that are unavailable.
func (c Cluster) read(ctx context.Context, query usage.Range) ([]usage.Report, []chart.UnavailableNode) {
	reports, unavailable := make([]usage.Report, len(c.Nodes)), []chart.UnavailableNode{}
	for i, history := range c.Streams.UsageHistories(ctx, c.Nodes, usage.Query{Range: &query}) {
		if history.Report != nil {
			reports[i] = *history.Report
		} else {
			unavailable = append(unavailable, unavailableNode(c.Nodes[i], history))
		}
	}
	return reports, unavailable
}

// unavailableNode explains why a node's response lacks what was asked for.
func unavailableNode(node swarm.Node, response usage.History) chart.UnavailableNode {
	reason := chart.Silent
	switch {
	case node.State != swarm.NodeReady:
		reason = chart.Down
	case len(response.Bounds) > 0: // it responded as to a query for recent samples
		reason = chart.Outdated
	}
	return chart.UnavailableNode{Node: cmp.Or(node.Description.Hostname, string(node.ID)), Reason: reason}
}

// part is what one node has of a service in one window.
type part struct {
	*usage.Totals
	covered int64 // milliseconds in which the node took samples
}

// plus extends p by another time, in place. The zero part is empty.
func (p part) plus(other part) part {
	p.Totals, p.covered = cmp.Or(p.Totals, new(usage.Totals)), p.covered+other.covered
	p.Add(other.Totals)
	return p
}

// service holds the parts of one service.
type service struct {
	total   []part
	windows map[int][]part
}

// group sorts the series of reports by the names that nameOf gives them, and drops those without a name.
func group(reports []usage.Report, nameOf func(usage.Key) string) map[string]*service {
	services := map[string]*service{}
	for _, report := range reports {
		for i := range report.Services {
			series := &report.Services[i]
			name := nameOf(series.Key)
			if name == "" {
				continue
			}
			s := cmp.Or(services[name], &service{windows: map[int][]part{}})
			services[name], s.total = s, append(s.total, part{&series.Total, report.Host.Total[usage.Observed]})
			for window, totals := range series.Points {
				if host := report.Host.Points[window]; host != nil && totals != nil {
					s.windows[window] = append(s.windows[window], part{totals, host[usage.Observed]})
				}
			}
		}
	}
	return services
}

// levels are the fields that add up across nodes only while containers run on them at the same time.
var levels = []int{usage.MemoryPeak, usage.CPUPeak, usage.Disk}

// acrossNodes sums up the parts of one window. A replica that moved within it counts once.
func acrossNodes(parts []part) part {
	type event struct {
		at, sign int64
		of       *usage.Totals
	}
	var events []event
	for _, p := range parts {
		if first := p.Totals[usage.First]; first != 0 {
			events = append(events, event{first, 1, p.Totals}, event{max(p.Totals[usage.Last], first+1), -1, p.Totals})
		}
	}
	slices.SortFunc(events, func(a, b event) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.sign, b.sign)) })
	sum := part{Totals: new(usage.Totals)}
	for _, p := range parts {
		sum.Add(p.Totals)
		sum.covered = max(sum.covered, p.covered)
	}
	for _, field := range levels {
		var level int64
		for _, e := range events {
			level += e.sign * e.of[field]
			sum.Totals[field] = max(sum.Totals[field], level)
		}
	}
	return sum
}

// overTime sums up consecutive windows of a service.
func (s *service) overTime(windows ...int) part {
	sum := part{Totals: new(usage.Totals)}
	for _, window := range windows {
		sum = sum.plus(acrossNodes(s.windows[window]))
	}
	return sum
}
