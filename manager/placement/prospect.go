package placement

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/gitswarm/gitswarm/manager/allocator"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// A Prospect is what the pending changes of several stacks will free and create. The zero value has none.
type Prospect struct {
	stopped  []swarm.TaskID
	next     map[swarm.StackName]*swarm.Stack
	networks map[string]bool // by flat or custom name
}

// Add adds a stack's change. Either revision may be nil.
func (p *Prospect) Add(view *store.View, name swarm.StackName, before, next *swarm.Stack) {
	if p.next == nil {
		p.next, p.networks = map[swarm.StackName]*swarm.Stack{}, map[string]bool{}
	}
	p.next[name] = next
	for task := range view.EachTask(name) {
		old, _ := before.Service(task.Service.Name())
		service, stays := next.Service(task.Service.Name())
		shrinks := service.Replicas < old.Replicas || !reflect.DeepEqual(service.Reservations, old.Reservations)
		moves := !slices.Equal(service.Constraints, old.Constraints) || !slices.Equal(service.Task.HostPorts, old.Task.HostPorts)
		if !stays || old.Name != "" && (shrinks || moves) {
			p.stopped = append(p.stopped, task.ID)
		}
	}
	if next == nil {
		return
	}
	for _, network := range next.Networks {
		if !network.External {
			p.networks[swarm.NewNetworkID(name, network.Name).Flat()], p.networks[network.KnownAs] = true, true
		}
	}
}

// plannedProspect returns what a planned commit does to the other stacks. Outside of a plan, it is empty.
func (p *Placer) plannedProspect(view *store.View, stack reconciler.View) *Prospect {
	prospect, h := new(Prospect), p.newHandovers(view, stack)
	for name, next := range stack.Planned {
		if name != stack.Record.Name {
			prospect.Add(view, name, h.content(h.record(name).Healthy), next)
		}
	}
	return prospect
}

// frees reports whether a service will no longer publish a port.
func (p *Prospect) frees(holder swarm.ServiceID, port swarm.Port) bool {
	next, changes := p.next[holder.Stack()]
	service, _ := next.Service(holder.Name())
	return changes && !slices.ContainsFunc(slices.Concat(service.Ports, service.Task.HostPorts), port.Excludes)
}

// LastingObstacles returns the pre-flight checks that a stack would still fail after the changes of a prospect.
// It does not check domains and addresses, which cannot be allocated before then.
func (p *Placer) LastingObstacles(view *store.View, stackView reconciler.View, prospect *Prospect) []string {
	name, rest := stackView.Record.Name, stackView
	rest.Accepted = new(*stackView.Accepted)
	rest.Accepted.Networks = slices.DeleteFunc(slices.Clone(rest.Accepted.Networks), func(n swarm.Network) bool {
		return prospect.networks[swarm.NewNetworkID(name, n.Name).Flat()]
	})
	rest.Accepted.Services = slices.Clone(rest.Accepted.Services)
	for i := range rest.Accepted.Services {
		task := &rest.Accepted.Services[i].Task
		task.Mounts = slices.DeleteFunc(slices.Clone(task.Mounts), func(m swarm.Mount) bool {
			id := swarm.NewVolumeID(name, m.Source)
			return ownership.Owns(prospect.next[view.VolumeOwner(id)], id)
		})
	}
	found := slices.Concat(p.keptSubnets(view, stackView.Accepted, prospect),
		p.missingNetworks(pendingNetworks{view, &store.Decide{}}, rest), p.missingVolumes(view, rest),
		busyPorts(view, stackView), p.keptPorts(view, stackView.Accepted, prospect), unsupportedFeatures(view, stackView))
	_, placements := p.tryPlan(view, stackView, reconciler.DiffContent(stackView), prospect.stopped...)
	for _, placement := range placements {
		if placement.Node == "" {
			return append(found, placement.Why)
		}
	}
	return found
}

// keptSubnets reports the fixed subnets of a stack that conflict with networks which will remain.
func (p *Placer) keptSubnets(view *store.View, stack *swarm.Stack, prospect *Prospect) (found []string) {
	kept := sync.OnceValue(func() []swarm.AllocatedNetwork {
		return slices.DeleteFunc(view.Networks(), func(n swarm.AllocatedNetwork) bool {
			owner, _, owned := strings.Cut(string(n.ID), "/")
			_, changes := prospect.next[swarm.StackName(owner)]
			return owned && changes && !prospect.networks[n.ID.Flat()]
		})
	})
	for _, network := range stack.Networks {
		if network.External || network.Subnet == "" {
			continue
		}
		if _, err := allocator.Network(swarm.NewNetworkID(stack.Name, network.Name), network, kept(), p.Pool(view)); err != nil {
			found = append(found, err.Error())
		}
	}
	return found
}

// keptPorts reports the ports of a stack that other stacks will go on publishing.
func (p *Placer) keptPorts(view *store.View, stack *swarm.Stack, prospect *Prospect) (found []string) {
	endpoints := sync.OnceValue(view.Endpoints)
	for _, service := range stack.Services {
		check := func(holder swarm.ServiceID, port swarm.Port) {
			if holder.Stack() != stack.Name && !prospect.frees(holder, port) {
				found = append(found, fmt.Sprintf("publish port %s of %s/%s: already in use by %s",
					numbered(port), stack.Name, service.Name, holder))
			}
		}
		for _, port := range service.Ports {
			if holder, _, held := p.occupancy.hostPort(port, stack.Name); held {
				check(holder, port)
			}
		}
		for _, port := range slices.Concat(service.Ports, service.Task.HostPorts) {
			for _, endpoint := range endpoints() {
				if slices.ContainsFunc(endpoint.Ports, port.Excludes) {
					check(endpoint.Service, port)
				}
			}
		}
	}
	return found
}
