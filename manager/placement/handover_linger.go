package placement

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// A stack that stays must complete its rollout before a receiver gets its data, because an automatic rollback
// would restart the writers. The stateless services that it removes outlast that rollout: they linger, as
// defined in Joint.From, until their claims have moved.

// WithLingering returns a stack whose revisions include its lingering services. They are defined without
// claims, so they keep those that they serve only until the receiver takes them.
func (p *Placer) WithLingering(view *store.View, stack reconciler.View) (reconciler.View, error) {
	record := stack.Record
	proceeds := stack.Accepted != nil && stack.Handovers.Peer == "" && !record.Removing && !rolloutFailed(record)
	if !record.Joint.MayReturn() || stack.Healthy == nil || !proceeds {
		return stack, nil
	}
	h := p.newHandovers(view, stack)
	lingering := h.lingering()
	if lingering == nil {
		return stack, h.err
	}
	extended := stack
	extended.Accepted, extended.Healthy = withUnclaimed(stack.Accepted, lingering), withUnclaimed(stack.Healthy, lingering)
	if record.Accepted.Content != record.Healthy.Content && p.lacksCapacity(view, extended) {
		return stack, h.err
	}
	return extended, h.err
}

// lingering returns the lingering services and their networks, or nil. Those without claims are included,
// because the others may send requests to them.
func (h *handovers) lingering() *swarm.Stack {
	own, next, peers := h.stack.Record, h.stack.Accepted, h.changingPeers()
	from := h.content(own.Joint.From)
	if from == nil {
		return nil
	}
	var names, stopped []string
	for _, old := range from.WithoutPreStart().Services {
		if _, stays := next.Service(old.Name); stays {
			continue
		}
		alone := subset(from, old.Name)
		inPeersWay := slices.ContainsFunc(peers, func(r swarm.StackRecord) bool { return needsResourcesOf(h.next(r), alone, next) })
		inOwnWay := slices.ContainsFunc(next.Services, func(s swarm.Service) bool { return displaces(own.Name, s, own.Name, old) })
		if canLinger(own.Name, old) && h.isActive(swarm.NewServiceID(own.Name, old.Name)) && !inPeersWay && !inOwnWay {
			names = append(names, old.Name)
		} else {
			stopped = append(stopped, old.Name)
		}
	}
	served := slices.DeleteFunc(h.served(own), func(c claim) bool { return !slices.Contains(names, c.service.Name()) })
	awaited := slices.ContainsFunc(h.outgoing(served...), func(m move) bool { return h.gives(m, next) })
	if !awaited || slices.ContainsFunc(peers, func(r swarm.StackRecord) bool { return h.holdsRoomOf(r, next, stopped) }) {
		return nil
	}
	return subset(from, names...)
}

// canLinger reports whether a service is long-running, and uses no data or namespace that may go away.
func canLinger(stack swarm.StackName, service swarm.Service) bool {
	service.Task = service.Task.WithoutImplicitVolumes() // no other service gets those
	writes := slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool { return m.WrittenData(stack) != "" })
	stateless := !writes && len(MountedVolumes(stack, service)) == 0 && service.Quorum == ""
	longRunning := !service.Mode.Job() && service.Schedule.Line == ""
	return stateless && longRunning && service.Task.Beside() == ""
}

// subset returns the named services of a stack, with their pre_start steps and networks.
func subset(stack *swarm.Stack, names ...string) *swarm.Stack {
	part, attached := &swarm.Stack{Name: stack.Name}, make(map[string]bool)
	for _, service := range stack.Services {
		if !slices.Contains(names, swarm.DeclaredService(service.Name)) {
			continue
		}
		part.Services = append(part.Services, service)
		for _, attachment := range service.Task.Networks {
			attached[attachment.Network] = true
		}
	}
	part.Networks = slices.DeleteFunc(slices.Clone(stack.Networks), func(n swarm.Network) bool { return !attached[n.Name] })
	return part
}

// withUnclaimed adds to a revision the services and networks that only part has, without the services' claims.
func withUnclaimed(revision, part *swarm.Stack) *swarm.Stack {
	both := *revision
	both.Services, both.Networks = slices.Clone(both.Services), slices.Clone(both.Networks)
	for _, service := range part.Services {
		if _, exists := revision.Service(service.Name); exists {
			continue
		}
		service.Routes, service.Ports, service.Task.Networks = nil, nil, slices.Clone(service.Task.Networks)
		for i := range service.Task.Networks {
			service.Task.Networks[i].Aliases = nil // tasks get theirs from Spec, which is unchanged
		}
		both.Services = append(both.Services, service)
	}
	slices.SortFunc(both.Services, func(a, b swarm.Service) int { return strings.Compare(a.Name, b.Name) })
	for _, network := range part.Networks {
		if !slices.ContainsFunc(both.Networks, func(n swarm.Network) bool { return n.Name == network.Name }) {
			both.Networks = append(both.Networks, network)
		}
	}
	return &both
}
