package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control/outageplan"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

type (
	// OutageRequest selects the nodes whose failure is planned.
	OutageRequest = outageplan.Request
	// Outage is what would happen if some nodes failed now.
	Outage = outageplan.Prediction
)

// Outages predicts the effects of node failures.
type Outages interface {
	PlanOutage(context.Context, OutageRequest) (Outage, error)
}

type outageQuery struct {
	Without []string `query:"without,explode" required:"true" maxItems:"1000" doc:"node ID, ID prefix or hostname, or LABEL=VALUE for all nodes with that label; repeatable"`
	Stack   string   `query:"stack" maxLength:"255" doc:"report only on this stack; all stacks still compete for capacity"`
}

func (s *Server) planOutage(ctx context.Context, in *outageQuery) (*body[Outage], error) {
	if s.Outages == nil {
		return nil, Fail(http.StatusNotImplemented, "this server cannot simulate the failure of nodes", "")
	}
	var request OutageRequest
	all := s.View().Nodes()
	for _, selector := range in.Without {
		nodes, err := selectNodes(all, selector)
		if err != nil {
			return nil, err
		}
		request.Nodes = append(request.Nodes, nodes...)
	}
	slices.Sort(request.Nodes)
	request.Nodes = slices.Compact(request.Nodes)
	if in.Stack != "" {
		if _, err := s.stack(ctx, in.Stack); err != nil {
			return nil, err
		}
	}
	caller := access.CallerOf(ctx)
	if caller.Source != "" || in.Stack != "" {
		request.Shows = func(record swarm.StackRecord) bool {
			return caller.Sees(record.Of()) && (in.Stack == "" || string(record.Name) == in.Stack)
		}
	}
	report, err := s.Outages.PlanOutage(ctx, request)
	if err != nil {
		return nil, err
	}
	if caller.Source != "" {
		report.Managers = report.Managers.WithoutCounts()
	}
	return answer(report)
}

// selectNodes returns the node with a name, or the nodes that match LABEL=VALUE. The spelling of
// placement constraints, node.labels.LABEL==VALUE, works too.
func selectNodes(nodes []swarm.Node, selector string) (ids []swarm.NodeID, err error) {
	label, value, byLabel := strings.Cut(selector, "=")
	if !byLabel {
		node, err := nodeNamed(nodes, selector)
		return []swarm.NodeID{node.ID}, err
	}
	label, value = strings.TrimPrefix(label, "node.labels."), strings.TrimPrefix(value, "=")
	for _, node := range nodes {
		if actual, has := node.Labels[label]; has && actual == value {
			ids = append(ids, node.ID)
		}
	}
	if len(ids) == 0 {
		return nil, NotFound(fmt.Sprintf("no node has the label %s=%s", label, value), "run `gitswarm node ls -o wide` to list the nodes' labels")
	}
	return ids, nil
}
