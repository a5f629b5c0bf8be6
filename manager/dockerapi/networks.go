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
	s.get("/networks", minVersion, s.listNetworks)
	s.get("/networks/{id}", minVersion, s.inspectNetwork)
}

// networks returns the networks visible to the caller. On a worker it returns none.
func (s *Server) networks(r *request) []network.Network {
	if r.manager = s.waitForManager(r.Context()); r.manager == nil {
		return nil
	}
	stacks := s.stacks(r)
	var list []network.Network
	for _, nw := range r.view().Networks() {
		labels, since := declaredNetwork(stacks, nw.ID)
		list = append(list, translate.Network(nw, labels, since))
	}
	return list
}

// declaredNetwork returns the labels and creation time of a network from the stack that owns it.
func declaredNetwork(stacks []*cachedStack, id swarm.NetworkID) (labels map[string]string, since time.Time) {
	stack, name, _ := strings.Cut(string(id), "/")
	i, found := slices.BinarySearchFunc(stacks, stack, func(p *cachedStack, name string) int { return strings.Compare(string(p.name), name) })
	if !found {
		return nil, time.Time{}
	}
	if content := stacks[i].content; content != nil {
		labels = translate.NetworkLabels(content, name)
	}
	return labels, stacks[i].record.Rollout.Began
}

func (s *Server) listNetworks(r *request) (any, error) {
	f := r.filters
	if err := f.validateKeys("dangling", "driver", "id", "label", "name", "scope", "type"); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(f["type"], func(t string) bool { return t != "builtin" && t != "custom" }) {
		return nil, httpErrorf(http.StatusBadRequest, "invalid value for filter 'type': must be 'builtin' or 'custom'")
	}
	list := []any{}
	for _, nw := range s.networks(r) {
		if f.exact("driver", nw.Driver) && f.matches("id", nw.ID) && f.matches("name", nw.Name) && f.exact("scope", nw.Scope) &&
			f.exact("type", "custom") && f.labels("label", nw.Labels) && f.exact("dangling", "false") {
			list = append(list, networkListItem(nw, r.version))
		}
	}
	return list, nil
}

// networkListItem returns a network in list format. Before API 1.28, lists included containers.
func networkListItem(nw network.Network, version int) any {
	if version < 28 {
		return network.Inspect{Network: nw, Containers: map[string]network.EndpointResource{}}
	}
	return network.Summary{Network: nw}
}

func (s *Server) inspectNetwork(r *request) (any, error) {
	if _, err := r.boolParam("verbose"); err != nil {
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
