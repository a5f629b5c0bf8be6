package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

type oneNetwork struct {
	Network string `path:"network" maxLength:"255" doc:"NAME, or STACK_NAME for a network that belongs to a stack"`
}

func (s *Server) networkRoutes(to router) {
	add(to, reading("list-networks", "/v1/networks", "List networks and the stacks attached to them"), s.listNetworks)
	add(to, reading("get-network", "/v1/networks/{network}", "Get a network and its allocated addresses"), s.getNetwork)
	add(to, acting("create-network", "/v1/networks", "Create a shared network"), s.createNetwork)
	add(to, huma.Operation{
		OperationID: "remove-network", Method: http.MethodDelete, Path: "/v1/networks/{network}",
		Summary: "Remove an unused network", DefaultStatus: http.StatusOK,
	}, s.removeNetwork)
	s.pathRoutes(to)
}

func (s *Server) listNetworks(ctx context.Context, _ *none) (*body[[]Network], error) {
	return answer(s.snapshot(ctx).NetworksOf())
}

func (s *Server) getNetwork(ctx context.Context, in *oneNetwork) (*body[Network], error) {
	shot := s.snapshot(ctx)
	network, err := findNetwork(shot.Networks, s.ownName(in.Network))
	if err != nil {
		return nil, err
	}
	return answer(shot.NetworkOf(network))
}

// findNetwork finds a network by its id, or as tools of Compose write it.
func findNetwork(networks []swarm.AllocatedNetwork, name string) (swarm.AllocatedNetwork, error) {
	for _, called := range []func(swarm.AllocatedNetwork) string{ // the cluster's come before a stack's that is called the same
		func(n swarm.AllocatedNetwork) string { return string(n.ID) },
		func(n swarm.AllocatedNetwork) string { return n.ID.Flat() },
		func(n swarm.AllocatedNetwork) string { return n.KnownAs },
	} {
		at := slices.IndexFunc(networks, func(n swarm.AllocatedNetwork) bool { return called(n) == name })
		if at >= 0 {
			return networks[at], nil
		}
	}
	return swarm.AllocatedNetwork{}, NotFound(fmt.Sprintf("network %q not found", name), "run `gitswarm network ls` to list networks")
}

func (s *Server) createNetwork(ctx context.Context, in *struct{ Body NetworkRequest }) (*body[Network], error) {
	r := in.Body
	network := swarm.Network{
		Name: r.Name, Subnet: r.Subnet, Range: r.IPRange, Gateway: r.Gateway, Reserved: slices.Compact(slices.Sorted(slices.Values(r.Reserved))),
		Internal: r.Internal, Encrypted: r.Encrypted, Strict: r.Strict, Attachable: r.Attachable, MTU: r.MTU, Labels: r.Labels,
	}
	if six := r.IPv6; six != nil {
		network.IPv6 = swarm.IPv6{Enabled: true, Subnet: six.Subnet, Range: six.IPRange, Gateway: six.Gateway}
	}
	plain, _ := swarm.SplitEnvironment(r.Name)
	err := cmp.Or(swarm.CheckNetworkName(plain), network.Check())
	if err != nil {
		return nil, Invalid(err.Error(), "")
	}
	if r.Name, err = s.nameToChange(ctx, swarm.ShareNetwork, r.Name); err != nil {
		return nil, err
	}
	network.Name = r.Name
	for name, value := range r.Labels {
		if name == "" || len(name) > maxLabel || len(value) > maxLabel {
			return nil, Invalid(fmt.Sprintf("invalid label %.80q", name), fmt.Sprintf("use NAME=VALUE, each at most %d bytes", maxLabel))
		}
	}
	if err := s.Networks.CreateNetwork(ctx, network, access.By(ctx)); err != nil {
		return nil, err
	}
	return s.getNetwork(ctx, &oneNetwork{Network: r.Name})
}

func (s *Server) removeNetwork(ctx context.Context, in *oneNetwork) (*body[Done], error) {
	network, err := findNetwork(s.View().Networks(), s.ownName(in.Network))
	if err != nil {
		return nil, err
	}
	if err := s.Networks.RemoveNetwork(ctx, network.ID, access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: fmt.Sprintf("removed network %s", network.ID)})
}
