package usagequery

import (
	"cmp"
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/internal/pathstats"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
)

const rankedPaths = 10

type servicePath struct {
	service string
	pathstats.Path
}

// Paths ranks the paths of a stack, or of one of its services, from the access logs of all nodes.
func (c Cluster) Paths(ctx context.Context, stack Stack, service string, window usage.Window) chart.StackPaths {
	var query pathstats.Query
	for _, name := range stack.Names {
		since := clamp(name.During.Since, window.Since, window.Until)
		if until := clamp(cmp.Or(name.During.Until, window.Until), since, window.Until); until.After(since) {
			query.Periods = append(query.Periods, pathstats.Period{Stack: name.Name, Since: since, Until: until})
		}
	}
	out, tables := chart.StackPaths{Unavailable: []chart.UnavailableNode{}}, map[string]pathstats.Table{}
	for i, history := range c.Streams.UsageHistories(ctx, c.Nodes, usage.Query{Paths: &query}) {
		if history.Paths == nil {
			out.Unavailable = append(out.Unavailable, unavailableNode(c.Nodes[i], history))
			continue
		}
		for id, paths := range history.Paths.Services {
			if name := stack.nameOf(usage.Key{Service: id}); service == "" || name == service {
				if tables[name] == nil {
					tables[name] = pathstats.Table{}
				}
				tables[name].Merge(paths)
			}
		}
	}
	var all []servicePath
	for name, table := range tables {
		for _, path := range table.Notable(rankedPaths) {
			all = append(all, servicePath{name, path})
		}
	}
	out.Slowest = rank(all, pathstats.ByMean)
	out.Failing = rank(slices.DeleteFunc(all, func(p servicePath) bool { return p.Errors == 0 }), pathstats.ByErrors)
	return out
}

func rank(paths []servicePath, order func(a, b pathstats.Path) int) []chart.PathUsage {
	slices.SortFunc(paths, func(a, b servicePath) int { return cmp.Or(order(a.Path, b.Path), cmp.Compare(a.service, b.service)) })
	ranked := make([]chart.PathUsage, min(rankedPaths, len(paths)))
	for i, p := range paths[:len(ranked)] {
		ranked[i] = chart.PathUsage{
			Service: p.service, Path: p.Name, Requests: p.Requests, Errors: p.Errors, Mean: p.Mean().Seconds(), Max: p.Max.Seconds(),
		}
	}
	return ranked
}
