package dispatcher

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// Observe returns how the routes of a service respond. All nodes that serve routes count their visitors' requests,
// and one of them requests the roots. At first that is the replica's own node, which no network fault can
// mislead; each further attempt takes the next one. Without routes, only the replica's node is asked. q.Withheld
// may include routes that the service has already.
func (s *streams) Observe(ctx context.Context, q observation.Query, attempt int) (sum observation.Report, _ error) {
	view := s.store.View()
	task, _ := view.Task(q.Task)
	q.Service = cmp.Or(task.Service, q.Service) // a baseline may be that of another stack
	endpoint, _ := view.Endpoint(q.Service)
	q.Withheld = slices.DeleteFunc(slices.Clone(q.Withheld), func(wanted swarm.Route) bool {
		return slices.ContainsFunc(endpoint.Routes, func(r swarm.Route) bool { return r.Name == wanted.Name })
	})
	asked := func(n swarm.Node) bool { return n.ID == task.Node && len(endpoint.Ports) > 0 }
	if slices.ContainsFunc(slices.Concat(endpoint.Routes, q.Withheld), observation.Forwards) {
		// Not only those known to listen: a node reports its ports seconds after it has received its first route.
		asked = func(n swarm.Node) bool { return servesRoutes(view, n) }
	} else {
		q.Ports = endpoint.Ports
	}
	nodes := slices.DeleteFunc(slices.Clone(view.Nodes()), func(n swarm.Node) bool { return !observation.CanObserve(n) || !asked(n) })
	if len(nodes) == 0 {
		return sum, nil
	}
	own := slices.IndexFunc(nodes, func(n swarm.Node) bool { return n.ID == task.Node })
	requester := nodes[(max(own, 0)+attempt)%len(nodes)].ID
	q.Routes = wire.RoutesDigest(endpoint.Routes)

	ask := func(node swarm.NodeID) (*observation.Report, error) {
		query, timeout := q, 2*q.Timeout+trafficTimeout
		if node != requester {
			query.Task, query.Withheld, timeout = "", nil, trafficTimeout
		}
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return callNode(ctx, s, node, wire.ObserveRPC, &query)
	}
	for _, r := range queryNodes(nodes, func(swarm.Node) bool { return true }, ask) {
		if r.err == nil {
			sum.Visitors, sum.Warm = sum.Visitors.Plus(r.value.Visitors), sum.Warm.Plus(r.value.Warm)
			sum.Ongoing, sum.Overdue = sum.Ongoing || r.value.Ongoing, sum.Overdue || r.value.Overdue
		}
		if r.node != requester {
			continue
		}
		if r.err != nil {
			return sum, fmt.Errorf("observe %s: %w", q.Service, r.err)
		}
		sum.Roots, sum.OldRoots = r.value.Roots, r.value.OldRoots
	}
	return sum, nil
}
