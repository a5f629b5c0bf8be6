package api

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

type forwardAuthView struct{ View }

func (forwardAuthView) Nodes() []swarm.Node { return nil }

func (forwardAuthView) Endpoints() []swarm.Endpoint {
	route := swarm.Route{Name: "site", Plain: true, Steps: []swarm.RouteStep{{Ask: &swarm.ForwardAuth{URL: "http://login:4180"}}}}
	return []swarm.Endpoint{{Service: "auth/login"}, {Service: "shop/web", Routes: []swarm.Route{route}}}
}

func TestRouteListNamesAnUnreachableForwardAuthService(t *testing.T) {
	s := &Server{Config: Config{View: func() View { return forwardAuthView{} }}}
	routes, err := s.listRoutes(t.Context(), nil)
	if err != nil || len(routes.Body) != 1 || !strings.Contains(routes.Body[0].Problem, "no route targets port 4180 of auth/login") {
		t.Errorf("got %+v, %v", routes, err)
	}
}
