package placement

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/gitsync/compose/routes/overlap"
	"github.com/gitswarm/gitswarm/manager/allocator"
	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// allocateEndpoints gives each service of the target its virtual addresses and
// published ports, and returns why some have not become what the stack wants.
// The addresses that contents of the stack fix are taken first.
func (p *Placer) allocateEndpoints(view *store.View, d division, contents []*swarm.Stack, decide *store.Decide) (problems []string) {
	name, target := d.target.Name, d.divided()
	d.release(decide)
	all := pendingNetworks{view, decide}
	fixed, asked := fixedAddresses(all, name, contents), fixedAddresses(all, name, []*swarm.Stack{&target.Stack})
	maps.DeleteFunc(asked, func(id swarm.ServiceID, _ []swarm.Address) bool { return !target.Keeps(id.Name()) })
	for id, had := range fixed {
		if !target.Keeps(id.Name()) {
			fixed[id] = without(had, asked)
		}
	}
	decide.Endpoints = overlaid(decide.Endpoints, releasedEndpoints(overlaid(view.EndpointsOf(name), decide.Endpoints), &target.Stack, asked))
	book := sync.OnceValue(func() *allocator.AddressTable { // most need none
		return p.bookAfter(view, name, append(contents, &target.Stack), *decide, target.Keeps)
	})
	free := sync.OnceValue(func() []swarm.Endpoint {
		return withoutFreed(overlaid(view.Endpoints(), decide.Givers), name, &target.Stack)
	})
	reserved := p.reservedPorts(view, d.target.Services)
	var kept []swarm.Endpoint // of services that could not have what they want
	refused := make(map[swarm.ServiceID]bool)
	for _, id := range slices.Sorted(maps.Keys(fixed)) {
		if _, err := book().Take(id, fixed[id]); err != nil {
			problems, refused[id] = append(problems, err.Error()), true
		}
	}

	for _, service := range target.Services {
		id := swarm.NewServiceID(name, service.Name)
		if refused[id] {
			continue
		}
		had, known := view.Endpoint(id)
		others := func() []swarm.Endpoint { return overlaid(overlaid(free(), kept), decide.Endpoints) }
		if !p.store.Speaks(guardHostLevel) {
			service.Routes = swarm.WithoutGuardHost(service.Routes)
		}
		given, err := endpointFor(id, service, had, others, reserved, all, book)
		given.Fixed, given.Stopping, given.Withheld = fixed[id], had.Stopping, d.endpoints[id].Withheld
		if err != nil {
			problems = append(problems, err.Error())
			given, known = had, true
			given.Ports = slices.DeleteFunc(slices.Clone(had.Ports), func(p swarm.Port) bool {
				return slices.ContainsFunc(holders(others(), id), func(h allocator.Holder) bool { return h.Port.Excludes(p) })
			})
			given.Callers = service.Callers // who may connect does not wait for a port
			kept = append(kept, given)
		} else {
			given.Older = olderPorts(had, given, service.Spec, view.EachTask(name))
		}
		if given.Service != "" && (!known || !sameEndpoint(had, given)) {
			decide.Endpoints = append(decide.Endpoints, given)
		}
	}
	return problems
}

// sameEndpoint reports whether two are equal; an empty list is the same as none.
func sameEndpoint(a, b swarm.Endpoint) bool {
	same := len(a.Routes) == len(b.Routes) && (len(a.Routes) == 0 || reflect.DeepEqual(a.Routes, b.Routes))
	a.Routes, b.Routes = nil, nil
	return same && fmt.Sprint(a) == fmt.Sprint(b)
}

// releasedEndpoints are the endpoints of a stack's services that its target knows no more,
// without the fixed addresses that others of it ask for.
func releasedEndpoints(endpoints []swarm.Endpoint, target *swarm.Stack, asked map[swarm.ServiceID][]swarm.Address) (changed []swarm.Endpoint) {
	for _, endpoint := range endpoints {
		if _, stays := target.Service(endpoint.Service.Name()); stays {
			continue
		}
		had := len(endpoint.Fixed)
		if endpoint.Fixed = without(endpoint.Fixed, asked); len(endpoint.Fixed) < had {
			changed = append(changed, endpoint)
		}
	}
	return changed
}

// withoutFreed is endpoints without the published ports that services of the
// target let go of: another one of the stack may have them at the same moment,
// whichever comes first.
func withoutFreed(endpoints []swarm.Endpoint, name swarm.StackName, target *swarm.Stack) []swarm.Endpoint {
	endpoints = slices.Clone(endpoints)
	for _, service := range target.Services {
		id := swarm.NewServiceID(name, service.Name)
		at := slices.IndexFunc(endpoints, func(e swarm.Endpoint) bool { return e.Service == id })
		if at < 0 {
			continue
		}
		endpoints[at].Ports = slices.DeleteFunc(slices.Clone(endpoints[at].Ports), func(had swarm.Port) bool {
			given := allocator.FirstPort <= had.Published && had.Published <= allocator.LastPort // else it was asked for
			return !slices.ContainsFunc(service.Ports, func(p swarm.Port) bool {
				return p.SameAs(had) && p.Address == had.Address || p.Published == 0 && p.Target == had.Target && given
			})
		})
	}
	return endpoints
}

// fixedAddresses lists what contents of a stack ask for by address.
func fixedAddresses(all pendingNetworks, name swarm.StackName, contents []*swarm.Stack) map[swarm.ServiceID][]swarm.Address {
	fixed := make(map[swarm.ServiceID][]swarm.Address)
	for _, stack := range contents {
		for _, service := range stack.Services {
			id := swarm.NewServiceID(name, service.Name)
			for _, attachment := range service.Task.Networks {
				address := swarm.Address{Network: all.resolve(name, attachment.Network), IP: attachment.Address, IP6: attachment.Address6}
				if address.IP != "" && !slices.Contains(fixed[id], address) {
					fixed[id] = append(fixed[id], address)
				}
			}
		}
	}
	return fixed
}

// without is what is left of a service's fixed addresses once others have those
// that they ask for.
func without(fixed []swarm.Address, asked map[swarm.ServiceID][]swarm.Address) (left []swarm.Address) {
	for _, had := range fixed {
		taken := false
		for _, addresses := range asked {
			taken = taken || slices.ContainsFunc(addresses, func(a swarm.Address) bool {
				return a.Network == had.Network && (a.IP == had.IP || a.IP6 != "" && a.IP6 == had.IP6)
			})
		}
		if !taken {
			left = append(left, had)
		}
	}
	return left
}

// overlaid is endpoints as they are once some have changed.
func overlaid(endpoints, changed []swarm.Endpoint) []swarm.Endpoint {
	var all []swarm.Endpoint
	for _, endpoint := range endpoints {
		if !slices.ContainsFunc(changed, func(e swarm.Endpoint) bool { return e.Service == endpoint.Service }) {
			all = append(all, endpoint)
		}
	}
	return append(all, changed...)
}

// bookFor knows which addresses are taken on the networks that the stack's
// services attach to, once the decision has its networks and endpoints.
func (p *Placer) bookFor(view *store.View, name swarm.StackName, stacks []*swarm.Stack, decide store.Decide) *allocator.AddressTable {
	all := pendingNetworks{view, &decide}
	ids := attachedNetworks(all, name, stacks)
	var there []swarm.AllocatedNetwork
	for _, id := range ids {
		if network, known := all.get(id); known {
			there = append(there, network)
		}
	}
	var endpoints []swarm.Endpoint
	var tasks []swarm.Task
	for _, stack := range p.occupancy.stacksOn(ids) {
		endpoints = append(endpoints, view.EndpointsOf(stack)...)
		tasks = append(tasks, view.Tasks(stack)...)
	}
	return allocator.NewAddressTable(there, overlaid(endpoints, decide.Endpoints), tasks)
}

// bookAfter is that book once the stack has only the services that it keeps. The
// others go first where something needs what they have.
func (p *Placer) bookAfter(view *store.View, name swarm.StackName, stacks []*swarm.Stack, decide store.Decide, keeps func(service string) bool) *allocator.AddressTable {
	book := p.bookFor(view, name, stacks, decide)
	for task := range view.EachTask(name) {
		if !keeps(task.Service.Name()) {
			book.Leave(task)
		}
	}
	return book
}

func endpointFor(id swarm.ServiceID, service swarm.Service, had swarm.Endpoint, others func() []swarm.Endpoint, reserved func(swarm.Port) bool, all pendingNetworks, book func() *allocator.AddressTable) (swarm.Endpoint, error) {
	cluster, _ := all.view.Cluster()
	given := swarm.Endpoint{Service: id, Mode: service.Endpoint, PortNames: service.PortNames, Names: service.Names, Callers: service.Callers, Routes: cluster.Settings.Routes(service.Routes)}
	if len(given.Routes) > 0 {
		err := heldByPreview(all.view, id.Stack(), given.Routes, had.Routes)
		if err != nil {
			return given, err
		}
		if given.Routes, err = claims.Hosts(id, given.Routes, had.Routes, others(), all.view.HostGrants(id.Stack()), overlap.Hides); err != nil {
			return given, err
		}
	}
	if len(service.Ports) > 0 {
		ports, err := allocator.Publish(id, service.Ports, had.Ports, holders(others(), id), reserved)
		if err != nil {
			return given, err
		}
		given.Ports = ports
	}
	if service.Endpoint == swarm.DNSRR {
		return given, nil
	}
	for _, attachment := range service.Task.Networks {
		network := all.resolve(id.Stack(), attachment.Network)
		at := slices.IndexFunc(had.VIPs, func(a swarm.Address) bool { return a.Network == network })
		if at >= 0 {
			given.VIPs = append(given.VIPs, had.VIPs[at])
			continue
		}
		vip, err := book().Take(id, []swarm.Address{{Network: network}})
		if err != nil {
			return given, err
		}
		given.VIPs = append(given.VIPs, vip...)
	}
	return given, nil
}

// holders lists the published ports of every service but one.
func holders(endpoints []swarm.Endpoint, but swarm.ServiceID) []allocator.Holder {
	var all []allocator.Holder
	for _, endpoint := range endpoints {
		if endpoint.Service == but {
			continue
		}
		for _, port := range endpoint.Ports {
			all = append(all, allocator.Holder{Service: endpoint.Service, Port: port})
		}
	}
	return all
}

// guardHostLevel is the data level that added swarm.Route.GuardHost.
const guardHostLevel = 15
