package dispatcher

import (
	"context"
	"errors"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// FindRoute queries every ready ingress node for how it would route a request for url.
func (s *streams) FindRoute(ctx context.Context, url string) (all []swarm.FoundRoute) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	find := func(node swarm.NodeID) (*swarm.FoundRoute, error) {
		return callNode(ctx, s, node, wire.FindRouteRPC, url)
	}
	view := s.store.View()
	include := func(node swarm.Node) bool { return isReady(node) && servesRoutes(view, node) }
	for _, r := range queryNodes(view.Nodes(), include, find) {
		if errors.Is(r.err, errOlderBuild) {
			r.value = &swarm.FoundRoute{Silent: "runs an older build that does not support routes: run `gitswarm cluster upgrade`"}
		} else if r.err != nil {
			r.value = &swarm.FoundRoute{Silent: "did not respond to the route query: " + r.err.Error()}
		}
		r.value.Node = r.node
		all = append(all, *r.value)
	}
	return all
}
