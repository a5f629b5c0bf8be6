package api

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

type (
	stackUsage struct {
		Services map[string][]usage.ServicePoint `json:"services" doc:"by service name, oldest first"`
		Missing  int                             `json:"missing" doc:"number of nodes that contributed no samples"`
	}
	nodeUsageQuery struct {
		Node string `query:"node" maxLength:"255" doc:"node ID or hostname; empty selects the newest sample of every node"`
	}
	nodeUsage struct {
		Nodes map[string][]usage.NodePoint `json:"nodes" doc:"by node ID, oldest first"`
	}
)

// dashboardRoutes registers the routes behind the web UI's resource graph and charts.
func (s *Server) dashboardRoutes(to router) {
	add(to, reading("stack-resources", "/v1/stacks/{stack}/resources", "List the routes, services and volumes of a stack"), s.stackResources)
	add(to, reading("stack-usage", "/v1/stacks/{stack}/usage", "Get the recent usage and HTTP metrics of a stack's services"), s.stackUsage)
	add(to, reading("node-usage", "/v1/usage", "Get the recent CPU, memory and disk usage of nodes"), s.nodeUsage)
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

func (s *Server) stackUsage(ctx context.Context, in *stackParam) (*body[stackUsage], error) {
	name := swarm.StackName(in.Stack)
	snap := s.snapshot(ctx, name)
	record, ok := snap.Record(name)
	if !ok {
		return nil, snap.noStack(name)
	}
	// Any node's reverse proxy may have served the stack, wherever its tasks run.
	now, histories := time.Now().UTC(), s.streams().UsageHistories(ctx, snap.Nodes, usage.Query{Stack: in.Stack, Samples: usage.MaxSamples})
	out := stackUsage{Services: map[string][]usage.ServicePoint{}}
	for _, history := range histories {
		if len(history.Samples) == 0 {
			out.Missing++
		}
	}
	for _, service := range snap.StackOf(record).Services {
		out.Services[swarm.ServiceID(service.ID).Name()] = usage.ServiceSeries(service.ID, histories, now)
	}
	return answer(out)
}

func (s *Server) nodeUsage(ctx context.Context, in *nodeUsageQuery) (*body[nodeUsage], error) {
	nodes, query := s.View().Nodes(), usage.Query{Samples: 1}
	if in.Node != "" {
		node, err := s.node(in.Node)
		if err != nil {
			return nil, err
		}
		nodes, query.Samples = []swarm.Node{node}, usage.MaxSamples
	}
	now, out := time.Now().UTC(), nodeUsage{Nodes: map[string][]usage.NodePoint{}}
	for i, history := range s.streams().UsageHistories(ctx, nodes, query) {
		out.Nodes[string(nodes[i].ID)] = usage.NodeSeries(history, now)
	}
	return answer(out)
}
