package placement

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/gitswarm/gitswarm/manager/allocator"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// allocateNetworks allocates or updates the networks of the given stack revisions. It returns one
// problem for each network that cannot be configured as declared.
func (p *Placer) allocateNetworks(view *store.View, name swarm.StackName, stacks []*swarm.Stack, decide *store.Decide) (problems []string) {
	pool := sync.OnceValue(func() allocator.Pool { return p.Pool(view) }) // lazy: most stacks already have their networks
	seen := make(map[swarm.NetworkID]bool)
	for _, stack := range stacks {
		for _, network := range stack.Networks {
			id := swarm.NewNetworkID(name, network.Name)
			if seen[id] {
				continue
			}
			seen[id] = true
			if network.External {
				problems = append(problems, p.allocateOwnNetwork(pendingNetworks{view, decide}, name, network.Name, pool)...)
				continue
			}
			if network.KnownAs != "" && !p.store.Speaks(store.KnownAsLevel) {
				network.KnownAs = "" // not stored until all managers support it
			}
			current, known := view.Network(id)
			others, from := []swarm.AllocatedNetwork{current}, allocator.Pool{} // an existing network keeps its allocation regardless of others
			if !known {
				others, from = append(view.Networks(), decide.Networks...), pool()
			}
			allocated, err := allocator.Network(id, network, others, from)
			if allocated = p.WithEncryption(view, allocated, network); !known && hasIPv6(stack) && allocated.ByDefault {
				allocated.Encrypted, allocated.ByDefault = false, false // its published ports would lose IPv6
			}
			if err != nil {
				problems = append(problems, err.Error())
			} else if !reflect.DeepEqual(allocated, current) {
				decide.Networks = append(decide.Networks, allocated)
			}
		}
	}
	return problems
}

func hasIPv6(stack *swarm.Stack) bool {
	return slices.ContainsFunc(stack.Networks, func(n swarm.Network) bool { return n.IPv6.Enabled })
}

// allocateOwnNetwork gives an environment its own version of one of the home's cluster networks. It has the same
// settings but other addresses, and is removed once nothing uses it.
func (p *Placer) allocateOwnNetwork(all pendingNetworks, stack swarm.StackName, name string, pool func() allocator.Pool) (problems []string) {
	if !strings.Contains(name, "@") {
		return nil
	}
	id := all.resolve(stack, name)
	plain, _ := swarm.SplitEnvironment(string(id))
	original, copies := all.view.Network(swarm.NetworkID(plain))
	if _, exists := all.get(id); exists || !copies || original.Shared == nil {
		return nil
	}
	want := swarm.Network{
		Internal: original.Internal, MTU: original.MTU, Strict: original.Strict, IPv6: swarm.IPv6{Enabled: original.IPv6.Enabled},
		Encrypted: original.Encrypted && !original.ByDefault, Plaintext: original.Plaintext,
	}
	own, err := allocator.Network(id, want, append(all.view.Networks(), all.decide.Networks...), pool())
	if err != nil {
		return []string{err.Error()}
	}
	own.Shared = &swarm.SharedNetwork{Labels: original.Shared.Labels, Created: p.store.Now(), Leaving: true}
	all.decide.Networks = append(all.decide.Networks, p.WithEncryption(all.view, own, want))
	return nil
}

// NetworkNamed resolves a network name as used in a stack to its ID.
func NetworkNamed(view *store.View, stack swarm.StackName, network string) swarm.NetworkID {
	return pendingNetworks{view, new(store.Decide)}.resolve(stack, network)
}

// Pool returns the address pool that new subnets are allocated from.
func (p *Placer) Pool(view *store.View) allocator.Pool {
	cluster, _ := view.Cluster()
	return poolOf(cluster, p.occupancy.allNodes(), p.ownPool)
}

// poolOf returns the cluster's address pool, or this manager's local pool if the cluster has none.
// The nodes' own addresses are excluded. If a network's subnet contained a node's address, the
// nodes on that network could no longer reach that node.
func poolOf(cluster swarm.Cluster, nodes []swarm.Node, local allocator.Pool) allocator.Pool {
	local.Avoid, local.Routes = slices.Clone(local.Avoid), slices.Clone(local.Routes)
	seen := map[string]bool{} // most nodes share the same routes
	for _, node := range nodes {
		for _, text := range node.Description.HostRoutes {
			if route, err := netip.ParsePrefix(text); err == nil && !seen[text] {
				local.Routes, seen[text] = append(local.Routes, route), true
			}
		}
		advertised, _ := netip.ParseAddrPort(node.Description.Address)
		path, _ := netip.ParseAddr(node.Description.DataPath)
		for _, address := range []netip.Addr{advertised.Addr().Unmap(), path.Unmap()} {
			if address.IsValid() {
				local.Avoid = append(local.Avoid, netip.PrefixFrom(address, address.BitLen()))
			}
		}
	}
	local.Private = allocator.Private(cluster.ID)
	var bases []netip.Prefix
	for _, text := range cluster.Settings.AddressPool {
		if base, err := netip.ParsePrefix(text); err == nil { // validated by the control API
			bases = append(bases, base)
		}
	}
	if len(bases) > 0 {
		local.Bases = bases
	}
	return local
}

// pendingNetworks is the set of networks that will exist once a decision is applied.
type pendingNetworks struct {
	view   *store.View
	decide *store.Decide
}

func (n pendingNetworks) get(id swarm.NetworkID) (swarm.AllocatedNetwork, bool) {
	idx := slices.IndexFunc(n.decide.Networks, func(n swarm.AllocatedNetwork) bool { return n.ID == id })
	if idx >= 0 {
		return n.decide.Networks[idx], true
	}
	return n.view.Network(id)
}

// resolve resolves a network name as used in a stack to its ID.
func (n pendingNetworks) resolve(stack swarm.StackName, network string) swarm.NetworkID {
	exists := func(id swarm.NetworkID) bool {
		_, exists := n.get(id)
		return exists
	}
	return swarm.FindNamedNetwork(stack, network, exists, func(name string) swarm.NetworkID {
		return swarm.NetworkKnownAs(slices.Values(slices.Concat(n.decide.Networks, n.view.Networks())), name)
	})
}

// attachedNetworks returns the sorted IDs of the networks that the services of the given stack
// revisions attach to.
func attachedNetworks(all pendingNetworks, name swarm.StackName, stacks []*swarm.Stack) []swarm.NetworkID {
	var ids []swarm.NetworkID
	for _, stack := range stacks {
		for _, service := range stack.Services {
			for _, attachment := range service.Task.Networks {
				ids = append(ids, all.resolve(name, attachment.Network))
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Reached reports whether a live task of any stack has an address on a network.
func (p *Placer) Reached(view *store.View, id swarm.NetworkID) bool {
	for _, stack := range p.occupancy.stacksOn([]swarm.NetworkID{id}) {
		for _, task := range view.Tasks(stack) {
			if task.Status.State.Live() && slices.ContainsFunc(task.Addresses, func(a swarm.Address) bool { return a.Network == id }) {
				return true
			}
		}
	}
	return false
}

// dropUnused removes the networks and endpoints that no revision or task of the stack refers to any
// more.
func (p *Placer) dropUnused(view *store.View, stackView reconciler.View, stacks []*swarm.Stack, decide *store.Decide) {
	name := stackView.Record.Name
	usedNetworks, services := make(map[swarm.NetworkID]bool), make(map[swarm.ServiceID]bool)
	for _, stack := range stacks {
		for _, network := range stack.Networks {
			usedNetworks[swarm.NewNetworkID(name, network.Name)] = true
		}
		for _, service := range stack.Services {
			services[swarm.NewServiceID(name, service.Name)] = true
		}
	}
	for _, task := range stackView.Tasks {
		services[task.Service] = services[task.Service] || task.Status.State.Live()
		for _, address := range task.Addresses {
			usedNetworks[address.Network] = usedNetworks[address.Network] || task.Status.State.Live()
		}
	}
	for _, network := range view.NetworksOf(name) {
		if !usedNetworks[network.ID] && !p.Reached(view, network.ID) {
			decide.DropNetworks = append(decide.DropNetworks, network.ID)
		}
	}
	for _, endpoint := range view.EndpointsOf(name) {
		if !services[endpoint.Service] {
			decide.DropEndpoints = append(decide.DropEndpoints, endpoint.Service)
		}
	}
}

// ServicesOn returns the services of live tasks that have an address on a network.
func (p *Placer) ServicesOn(view *store.View, id swarm.NetworkID) map[swarm.ServiceID]bool {
	services := make(map[swarm.ServiceID]bool)
	for _, stack := range p.occupancy.stacksOn([]swarm.NetworkID{id}) {
		for task := range view.EachTask(stack) {
			if task.Status.State.Live() && slices.ContainsFunc(task.Addresses, func(a swarm.Address) bool { return a.Network == id }) {
				services[task.Service] = true
			}
		}
	}
	return services
}
