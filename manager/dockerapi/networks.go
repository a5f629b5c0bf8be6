package dockerapi

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/network"

	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *Server) networkRoutes() {
	s.get("/networks", oldest, s.listNetworks)
	s.get("/networks/{id}", oldest, s.inspectNetwork)
}

// networks are all that the caller may know of. A worker knows of none.
func (s *Server) networks(r *request) []network.Network {
	if r.manager = s.local(r.Context()); r.manager == nil {
		return nil
	}
	pages := s.read(r)
	var list []network.Network
	for _, each := range r.manager.View().Networks() {
		labels, since := declared(pages, each.ID)
		list = append(list, translate.Network(each, labels, since))
	}
	return list
}

// declared is what a stack says of a network of its own.
func declared(pages []*page, id swarm.NetworkID) (labels map[string]string, since time.Time) {
	stack, name, _ := strings.Cut(string(id), "/")
	at, found := slices.BinarySearchFunc(pages, stack, func(p *page, name string) int { return strings.Compare(string(p.name), name) })
	if !found {
		return nil, time.Time{}
	}
	if content := pages[at].content; content != nil {
		labels = translate.NetworkLabels(content, name)
	}
	return labels, pages[at].record.Rollout.Began
}

func (s *Server) listNetworks(r *request) (any, error) {
	f := r.filters
	if err := f.accept("dangling", "driver", "id", "label", "name", "scope", "type"); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(f["type"], func(t string) bool { return t != "builtin" && t != "custom" }) {
		return nil, fail(http.StatusBadRequest, "invalid value for filter 'type': must be 'builtin' or 'custom'")
	}
	list := []any{}
	for _, each := range s.networks(r) {
		if f.exact("driver", each.Driver) && f.matches("id", each.ID) && f.matches("name", each.Name) && f.exact("scope", each.Scope) &&
			f.exact("type", "custom") && f.labels("label", each.Labels) && f.exact("dangling", "false") {
			list = append(list, listed(each, r.version))
		}
	}
	return list, nil
}

// listed is a network in a list: before API 1.28 it had its containers there too.
func listed(each network.Network, version int) any {
	if version < 28 {
		return network.Inspect{Network: each, Containers: map[string]network.EndpointResource{}}
	}
	return network.Summary{Network: each}
}

func (s *Server) inspectNetwork(r *request) (any, error) {
	if _, err := r.query("verbose"); err != nil {
		return nil, err
	}
	networks := s.networks(r)
	if scope := r.URL.Query().Get("scope"); scope != "" && scope != "swarm" {
		networks = nil
	}
	found, err := find("network", r.PathValue("id"), networks, func(n network.Network) string { return n.ID }, func(n network.Network) string { return n.Name })
	if err != nil {
		return nil, err
	}
	return network.Inspect{Network: found, Containers: map[string]network.EndpointResource{}}, nil
}
