package placement

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// portRouteLinger is how long after its rollout a giver keeps its portRoute, at least.
const portRouteLinger = time.Minute

// A division records which service has which claim after one step of a stack.
type division struct {
	target    reconciler.Destination
	endpoints map[swarm.ServiceID]swarm.Endpoint // the claims of target's services, and the other endpoints that lose some
	pending   bool                               // an endpoint changes when another stack takes or releases a claim
}

// divide gives the services of a target their claims, except those whose moves are not due.
func (h *handovers) divide(target reconciler.Destination, due func(m move, dropped bool) bool) division {
	d := division{target: target, endpoints: make(map[swarm.ServiceID]swarm.Endpoint)}
	wanted := slices.DeleteFunc(h.wanted(target.Name, &target.Stack), func(c claim) bool { return !target.Keeps(c.service.Name()) })
	for _, service := range target.Services {
		e := h.undivided(target, service, wanted)
		d.endpoints[e.Service] = e
	}
	served := h.served(h.stack.Record)
	dropped := except(served, wanted)

	var withheld, taken []claim
	for _, c := range except(wanted, served) {
		if slices.ContainsFunc(h.incoming(c), h.ceded) {
			withheld, d.pending = append(withheld, c), true
		} else if given, ok := h.take(c, served, dropped, due); ok {
			taken = append(taken, given...)
		} else {
			withheld = append(withheld, c)
		}
	}
	for _, c := range dropped {
		keeps, awaited := target.Keeps(c.service.Name()), len(h.moves(withheld, c)) > 0
		switch {
		case c.isAlias():
		case !keeps: // its endpoint is as it was, and must not hide a route that stays
			replaced := slices.ContainsFunc(h.moves([]claim{c}, wanted...), func(m move) bool { return due(m, true) })
			if !awaited && (replaced || h.hidesSharedDomain(c)) {
				taken = append(taken, c)
			}
		case slices.Contains(taken, c):
			if e := d.endpoints[c.service]; c.route != nil {
				e.Routes = withPortRoute(e.Routes, *c.route)
				d.endpoints[c.service] = e
			}
		case awaited:
			d.endpoints[c.service] = c.addTo(d.endpoints[c.service])
		case h.isRemnant(c):
		case slices.ContainsFunc(h.outgoing(c), func(m move) bool { return h.gives(m, &target.Stack) }):
			d.endpoints[c.service], d.pending = c.addTo(d.endpoints[c.service]), true
		}
	}
	taken = slices.DeleteFunc(taken, func(c claim) bool { return c.service.Stack() == target.Name && target.Keeps(c.service.Name()) })
	for _, c := range append(withheld, taken...) {
		e, edited := d.endpoints[c.service]
		if !edited {
			e, _ = h.view.Endpoint(c.service)
		}
		d.endpoints[c.service] = c.removeFrom(e)
	}
	return d
}

// isRemnant reports whether a claim is all that is left of a service that was rolled back. A new release of the
// service must not inherit it.
func (h *handovers) isRemnant(c claim) bool {
	if h.stack.Healthy == nil {
		return false
	}
	_, known := h.stack.Healthy.Service(c.service.Name())
	return !known && !h.isActive(c.service)
}

// hidesSharedDomain reports whether a service that is being removed has a domain that another stack serves too.
func (h *handovers) hidesSharedDomain(c claim) bool {
	stops := h.stack.Record.Leaves() || !h.runs(c.service, swarm.TaskHealthy)
	return c.host != "" && stops && slices.ContainsFunc(h.others(), func(other claim) bool {
		return other.overlaps(c) && h.runs(other.service, swarm.TaskHealthy)
	}) && (!h.runs(c.service, swarm.TaskHealthy) || len(h.outgoing(c)) == 0)
}

// ReleaseSharedDomains takes from a stack that is being removed the routes that would hide another stack's.
func (p *Placer) ReleaseSharedDomains(view *store.View, stack reconciler.View, decide *store.Decide) {
	if len(view.Grants()) == 0 { // only a grant lets stacks share a domain
		return
	}
	h := p.newHandovers(view, stack)
	for _, e := range view.EndpointsOf(stack.Record.Name) {
		shared := slices.DeleteFunc(claimsOf(e.Service, e.Routes, nil), func(c claim) bool { return !h.hidesSharedDomain(c) })
		rest := e
		for _, c := range shared {
			rest = c.removeFrom(rest)
		}
		if !sameEndpoint(e, rest) {
			decide.Endpoints = append(decide.Endpoints, rest)
		}
	}
}

// undivided returns the claims of a service if nothing moves. One that is being removed keeps what it has.
func (h *handovers) undivided(target reconciler.Destination, service swarm.Service, wanted []claim) swarm.Endpoint {
	id, rollout := swarm.NewServiceID(target.Name, service.Name), h.stack.Record.Rollout
	had, exists := h.view.Endpoint(id)
	if exists && !target.Keeps(service.Name) {
		return had
	}
	e := swarm.Endpoint{Service: id, Routes: service.Routes, Ports: service.Ports}
	for _, route := range had.Routes {
		if isPortRoute(route) && (rollout.Over.IsZero() || h.placer.store.Now().Sub(rollout.Over) < portRouteLinger) {
			e.Routes = withPortRoute(e.Routes, route)
		}
	}
	for _, alias := range had.Withheld { // tasks of another revision may still have it
		if !slices.Contains(wanted, claim{service: id, alias: alias}) {
			e.Withheld = append(e.Withheld, alias)
		}
	}
	return e
}

// take reports whether a service gets a new claim now, and returns the claims that others lose to it.
func (h *handovers) take(c claim, served, dropped []claim, due func(move, bool) bool) (given []claim, ok bool) {
	moves := h.incoming(c)
	if !c.isAlias() { // within a stack, DNS prefers the service that is ready
		moves = append(moves, h.moves(served, c)...)
	}
	for _, m := range moves {
		drops := slices.Contains(dropped, m.from)
		if m.from.service.Stack() != c.service.Stack() {
			if drops = h.offered(m) || h.returns(m); drops && h.wouldReturn(m) {
				return nil, false
			}
		}
		if !due(m, drops) {
			return nil, false
		}
		if drops {
			given = append(given, m.from)
		}
	}
	return given, true
}

// dueAfter returns the test for whether a move happens with a decision. Its second argument is false if the
// giver keeps its claim and only loses some traffic, as to a longer path.
func (h *handovers) dueAfter(decision swarm.Decision) func(move, bool) bool {
	after := h.stack
	after.Record.Rollout = *cmp.Or(decision.Rollout, &after.Record.Rollout)
	rollout := after.Record.Rollout
	turnsBack := rollout.Phase == swarm.PhaseRollingBack && h.stack.Record.Rollout.Phase != rollout.Phase
	proven := sync.OnceValue(func() map[string]bool { return reconciler.Proven(after, h.placer.store.Now()) })
	return func(m move, dropped bool) bool {
		serves, outage := h.runs(m.to.service, swarm.TaskHealthy), !h.runs(m.from.service, swarm.TaskHealthy)
		definition, _ := h.stack.Accepted.Service(m.to.service.Name())
		replicas, _ := h.stack.Record.ReplicasOf(&definition)
		scaledToZero := replicas == 0 && !definition.Mode.PerNode()
		able := serves || outage || scaledToZero
		skipsMonitor := outage || !rollout.Turned.IsZero()
		converged := rollout.Phase == swarm.PhaseHealthy || rollout.Phase == swarm.PhaseRolledBack
		switch {
		case turnsBack: // the target is still the revision that has just failed
			return false
		case converged, !h.isActive(m.from.service):
			return true
		case !dropped:
			sharesDomain := m.to.host != "" && m.from.service.Stack() != m.to.service.Stack()
			needsProof := sharesDomain && !skipsMonitor
			return able && (!needsProof || proven()[m.to.service.Name()])
		case m.from.service.Stack() == m.to.service.Stack():
			if serves && skipsMonitor {
				return true
			}
			return able && proven()[m.to.service.Name()]
		case h.returns(m):
			return able
		case h.stack.Record.Frozen(): // its replicas are about to stop, or are no longer monitored
			return false
		case rollout.Handover.Peer == "":
			return able
		}
		peers := append(h.chain(m.from.service.Stack()), h.chain(rollout.Handover.Peer)...)
		awaited := func(peer swarm.StackRecord) bool {
			return mayStillFail(peer) && !h.failedAlone(peer) && !h.goesFirst(peer, h.stack.Accepted)
		}
		return able && rollout.Handover.Ready && !slices.ContainsFunc(peers, awaited)
	}
}

// mayStillFail reports whether a stack has to get further before claims move. Thus two stacks that swap
// domains either both do or both roll back.
func mayStillFail(r swarm.StackRecord) bool {
	ready := r.Rollout.Handover.Ready && r.Rollout.To.Content == r.Accepted.Content
	return !ready && !r.Removing && r.Accepted.Content != r.Healthy.Content
}

// divided returns the target with the routes and ports that its services have after the step.
func (d division) divided() reconciler.Destination {
	target := d.target
	target.Services = slices.Clone(target.Services)
	for i := range target.Services {
		service := &target.Services[i]
		e := d.endpoints[swarm.NewServiceID(target.Name, service.Name)]
		service.Routes, service.Ports = e.Routes, e.Ports
	}
	return target
}

// release adds the endpoints outside of the target that lose claims to a decision.
func (d division) release(decide *store.Decide) {
	for _, id := range slices.Sorted(maps.Keys(d.endpoints)) {
		if id.Stack() != d.target.Name {
			decide.Givers = append(decide.Givers, d.endpoints[id])
		} else if _, inTarget := d.target.Service(id.Name()); !inTarget {
			decide.Endpoints = append(decide.Endpoints, d.endpoints[id])
		}
	}
}

// assignEndpoints allocates the endpoints of a target, and reports whether they depend on another stack.
func (h *handovers) assignEndpoints(target reconciler.Destination, contents []*swarm.Stack, decide *store.Decide) bool {
	due, before := h.dueAfter(decide.Decision), *decide
	d := h.divide(target, due)
	problems := h.placer.allocateEndpoints(h.view, d, contents, decide)
	if len(problems) > 0 && len(decide.Givers) > 0 { // they must not lose what may not have been taken
		*decide = before
		d = h.divide(target, func(m move, dropped bool) bool { return m.from.service.Stack() == target.Name && due(m, dropped) })
		h.placer.allocateEndpoints(h.view, d, contents, decide)
	}
	return len(problems) > 0 || d.pending
}
