package api

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// dashboardRoutes registers the routes behind the web UI's resource graph and charts.
func (s *Server) dashboardRoutes(to router) {
	add(to, reading("stack-resources", "/v1/stacks/{stack}/resources", "List the routes, services and volumes of a stack"), s.stackResources)
	add(to, reading("stack-usage", "/v1/stacks/{stack}/usage", "Get the usage and HTTP metrics of a stack's services"), s.stackUsage)
	add(to, reading("stack-paths", "/v1/stacks/{stack}/paths", "List a stack's slowest and most often failing HTTP paths"), s.stackPaths)
	add(to, reading("node-usage", "/v1/usage", "Get the usage of nodes and of the services on them"), s.nodeUsage)
}

func (s *Server) stackResources(ctx context.Context, in *stackParam) (*body[[]status.Resource], error) {
	name := swarm.StackName(in.Stack)
	snap := s.snapshot(ctx, name)
	record, ok := snap.Record(name)
	if !ok {
		return nil, snap.noStack(name)
	}
	return answer(snap.ResourcesOf(record))
}
