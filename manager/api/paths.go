package api

import (
	"cmp"
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/internal/usagequery"
	"github.com/gitswarm/gitswarm/swarm"
)

type stackPathsQuery struct {
	Stack   string    `path:"stack" maxLength:"255"`
	Service string    `query:"service" maxLength:"255" doc:"defaults to all services"`
	Since   time.Time `query:"since" doc:"start of a range, 30 minutes ago by default; widened to quarter hours where the access log no longer has the requests"`
	Until   time.Time `query:"until" doc:"end of that range, now by default"`
}

func (s *Server) stackPaths(ctx context.Context, in *stackPathsQuery) (*body[chart.StackPaths], error) {
	name, now := swarm.StackName(in.Stack), time.Now().UTC()
	if _, err := usageWindows(in.Since, in.Until, now); err != nil {
		return nil, err
	}
	window := usage.Window{Since: cmp.Or(in.Since, now.Add(-usage.MaxSamples*usage.Interval)), Until: cmp.Or(in.Until, now)}
	snap := s.snapshot(ctx, name)
	record, exists := snap.Record(name)
	stack := snap.removedStack(access.CallerOf(ctx), name)
	if exists {
		var err error
		if stack, err = s.usageStack(ctx, snap, record, window.Since); err != nil {
			return nil, err
		}
	}
	nodes := usagequery.Cluster{Streams: s.streams(), Nodes: snap.Nodes}
	paths := nodes.Paths(ctx, stack, in.Service, window)
	if !exists && len(paths.Slowest) == 0 {
		return nil, snap.noStack(name)
	}
	return answer(paths)
}
