package placement

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// PlanHandovers describes what a stack's accepted revision would take over from other services.
func (p *Placer) PlanHandovers(view *store.View, stack reconciler.View) (lines []string) {
	h := p.newHandovers(view, stack)
	served, wanted := h.served(stack.Record), h.wanted(stack.Record.Name, stack.Accepted)
	added := except(wanted, served)
	offered := slices.DeleteFunc(h.incoming(added...), func(m move) bool { return !h.offered(m) })
	for _, m := range slices.Concat(h.moves(except(served, wanted), added...), offered, h.hostPortMoves()) {
		if m.from.service.Stack() == stack.Accepted.Was {
			continue
		}
		order := " once it is healthy"
		if h.isStopFirst(m) {
			order = fmt.Sprintf(", which must stop first: requests fail until %s is healthy", m.to.service.Name())
		}
		lines = append(lines, fmt.Sprintf("%s takes over %s from %s%s", m.to.service.Name(), m.to, m.from.service, order))
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// hostPortMoves returns the planned moves to or from a host-mode port, which belongs to tasks instead of an endpoint.
func (h *handovers) hostPortMoves() (all []move) {
	ports := func(name swarm.StackName, content *swarm.Stack) (found []claim) {
		if content == nil {
			return nil
		}
		for _, service := range content.Services {
			id := swarm.NewServiceID(name, service.Name)
			found = append(found, claimsOf(id, nil, slices.Concat(service.Ports, service.Task.HostPorts))...)
		}
		return found
	}
	own := h.stack.Record.Name
	added := except(ports(own, h.stack.Accepted), ports(own, h.stack.Healthy))
	if len(added) == 0 {
		return nil
	}
	for name, next := range h.stack.Planned {
		dropped := except(ports(name, h.content(h.record(name).Healthy)), ports(name, next))
		all = append(all, h.moves(dropped, added...)...)
	}
	return slices.DeleteFunc(all, func(m move) bool { return !h.isStopFirst(m) })
}

// isStopFirst predicts whether the giver of a planned move must stop before its receiver can start.
func (h *handovers) isStopFirst(m move) bool {
	giver, name := h.record(m.from.service.Stack()), m.from.service.Name()
	healthy, next, receiver := h.content(giver.Healthy), h.next(giver), h.stack.Accepted
	old, exists := healthy.Service(name)
	if !exists {
		return false
	}
	if giver.Name == h.stack.Record.Name {
		service, _ := receiver.Service(m.to.service.Name())
		both := h.stack
		both.Accepted = withUnclaimed(receiver, subset(healthy, name))
		return displaces(giver.Name, service, giver.Name, old) || h.placer.lacksCapacity(h.view, both)
	}
	writers := displacedBy(receiver, healthy)
	var displaced bool
	switch _, stays := next.Service(name); {
	case next == nil:
		displaced = slices.Contains(writers, name) || needsResourcesOf(receiver, healthy, nil, writers...)
	case stays, canLinger(giver.Name, old):
		displaced = needsResourcesOf(receiver, subset(healthy, name), next)
	default:
		displaced = needsResourcesOf(receiver, healthy, next)
	}
	return displaced || h.needsCapacityOf(m.from.service, writers)
}

// needsCapacityOf reports whether a planned commit stops a service, and this stack does not fit on the nodes
// while only the given writers of that service's stack have stopped.
func (h *handovers) needsCapacityOf(giver swarm.ServiceID, writers []string) bool {
	var gone []swarm.TaskID
	stops := false
	for _, id := range h.placer.plannedProspect(h.view, h.stack).stopped {
		task, _ := h.view.Task(id)
		stops = stops || task.Service == giver
		if task.Service.Stack() != giver.Stack() || slices.Contains(writers, task.Service.Name()) {
			gone = append(gone, id)
		}
	}
	alone := h.stack
	alone.Planned = nil
	return stops && h.placer.lacksCapacity(h.view, alone, gone...)
}
