package placement

import (
	"cmp"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/gitsync/compose/routes/overlap"
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// A service's endpoint lists the claims that it serves, and its stack's content those that it wants. A claim that
// one service no longer wants and another does stays with the giver until the receiver is healthy. The
// receiver's decision then changes both endpoints in one Raft log entry. This file finds such moves,
// handover_wait.go determines what a rollout waits for, and handover_endpoints.go carries them out.

// A move pairs a claim that is served with a competing one that another service wants.
type move struct{ from, to claim }

// handovers finds the moves of one stack in one state.
type handovers struct {
	placer   *Placer
	view     *store.View
	stack    reconciler.View
	settings swarm.ClusterSettings
	others   func() []claim // the routes and ports that other stacks serve
	err      error          // of the first content that could not be read
}

func (p *Placer) newHandovers(view *store.View, stack reconciler.View) *handovers {
	cluster, _ := view.Cluster()
	others := sync.OnceValue(func() (all []claim) {
		for _, e := range view.Endpoints() {
			if e.Service.Stack() != stack.Record.Name {
				all = append(all, claimsOf(e.Service, e.Routes, e.Ports)...)
			}
		}
		return all
	})
	return &handovers{placer: p, view: view, stack: stack, settings: cluster.Settings, others: others}
}

func (h *handovers) record(name swarm.StackName) swarm.StackRecord {
	if name == h.stack.Record.Name {
		return h.stack.Record
	}
	record, _ := h.view.Stack(name)
	return record
}

func (h *handovers) content(of swarm.Rendered) *swarm.Stack {
	switch {
	case of.Content == h.stack.Record.Healthy.Content:
		return h.stack.Healthy
	case of.Content == h.stack.Record.Accepted.Content && h.stack.Accepted != nil: // nil during a removal
		return h.stack.Accepted
	case h.placer.content == nil:
		return nil
	}
	stack, err := h.placer.content(of.Content)
	h.err = cmp.Or(h.err, err)
	return stack
}

// next returns the content that a stack is heading for, which is nil if it is being removed.
func (h *handovers) next(r swarm.StackRecord) *swarm.Stack {
	planned, isPlanned := h.stack.Planned[r.Name]
	rollsBack := r.Rollout.Phase == swarm.PhaseRollingBack && r.Rollout.To.Content == r.Accepted.Content
	switch {
	case isPlanned:
		return planned
	case r.Leaves():
		return nil
	case isQuarantined(r, r.Accepted), rollsBack && !r.Rollout.Withdrawn, r.Frozen():
		return h.content(cmp.Or(r.Healthy, r.Accepted))
	}
	return h.content(r.Accepted)
}

func isQuarantined(r swarm.StackRecord, revision swarm.Rendered) bool {
	return slices.ContainsFunc(r.Quarantine, func(q swarm.Quarantined) bool { return q.Content == revision.Content })
}

// isPeer reports whether one commit can change this stack and another. A preview may not hold up a deployment.
func (h *handovers) isPeer(other *swarm.StackRecord) bool {
	own := &h.stack.Record
	_, planned := h.stack.Planned[other.Name]
	related := planned || other.Source == own.Source && other.Preview == nil && own.Preview == nil
	return related && other.Name != own.Name && h.crossesStacks()
}

// isForeignPeer reports whether claims can move to or from a stack of another source. Only exclusive claims do,
// so that such a stack holds up nothing but the release of a domain or port that it waits for.
func (h *handovers) isForeignPeer(other *swarm.StackRecord) bool {
	own := &h.stack.Record
	return other.Source != own.Source && followsSource(own) && followsSource(other) && h.crossesStacks()
}

func (h *handovers) isAnyPeer(other *swarm.StackRecord) bool {
	return h.isPeer(other) || h.isForeignPeer(other)
}

func followsSource(r *swarm.StackRecord) bool {
	return r.Source != "" && r.Preview == nil && !r.Frozen()
}

func (h *handovers) crossesStacks() bool {
	return h.placer.content != nil && h.placer.store.Speaks(swarm.ChangeLevel)
}

// canMove reports whether a claim can move between this stack and another.
func (h *handovers) canMove(m move, other *swarm.StackRecord) bool {
	return h.isPeer(other) || h.isForeignPeer(other) && h.exclusive(m)
}

// wanted returns the claims in a stack's content, which may be nil.
func (h *handovers) wanted(name swarm.StackName, content *swarm.Stack) (all []claim) {
	if content == nil {
		return nil
	}
	for i := range content.Services {
		service := &content.Services[i]
		id := swarm.NewServiceID(name, service.Name)
		all = append(all, claimsOf(id, h.settings.Routes(service.Routes), service.Ports)...)
		for _, attachment := range service.Task.Networks {
			for _, alias := range attachment.Aliases {
				network := pendingNetworks{h.view, &store.Decide{}}.resolve(name, attachment.Network)
				all = append(all, claim{service: id, alias: swarm.Alias{Network: network, Name: alias}})
			}
		}
	}
	return all
}

// served returns the claims that a stack has now.
func (h *handovers) served(r swarm.StackRecord) (all []claim) {
	for _, e := range h.view.EndpointsOf(r.Name) {
		all = append(all, claimsOf(e.Service, e.Routes, e.Ports)...)
	}
	healthy := h.content(r.Healthy)
	defined := h.wanted(r.Name, healthy)
	if r.Joint.MayReturn() { // removed services may linger
		stays := func(c claim) bool { _, found := healthy.Service(c.service.Name()); return found }
		defined = append(defined, slices.DeleteFunc(h.wanted(r.Name, h.content(r.Joint.From)), stays)...)
	}
	for _, c := range defined {
		if !c.isAlias() {
			continue
		}
		if e, exists := h.view.Endpoint(c.service); exists && !slices.Contains(e.Withheld, c.alias) {
			all = append(all, c)
		}
	}
	return all
}

// proven returns the claims that a stack serves with its healthy revision. With a grant to share a domain, it
// serves that from the start of a rollout, which may yet fail.
func (h *handovers) proven(r swarm.StackRecord) []claim {
	served := h.served(r)
	return except(served, except(served, h.wanted(r.Name, h.content(r.Healthy))))
}

// exclusive reports whether two stacks cannot have the claims of a move at the same time.
func (h *handovers) exclusive(m move) bool {
	if m.to.host == "" || m.to.host != m.from.host {
		return m.to.port.Excludes(m.from.port)
	}
	holder := []swarm.Endpoint{{Service: m.from.service, Routes: []swarm.Route{m.from.narrowed()}}}
	own, _ := h.view.Endpoint(m.to.service)
	_, err := claims.Hosts(m.to.service, []swarm.Route{m.to.narrowed()}, own.Routes, holder, h.view.HostGrants(m.to.service.Stack()), overlap.Hides)
	return err != nil
}

// moves pairs the claims that compete.
func (h *handovers) moves(served []claim, wanted ...claim) (all []move) {
	for _, to := range wanted {
		for _, from := range served {
			if m := (move{from, to}); from.service != to.service && (from.overlaps(to) || h.exclusive(m)) {
				all = append(all, m)
			}
		}
	}
	return all
}

// incoming returns what new claims of this stack would take from its peers.
func (h *handovers) incoming(added ...claim) (all []move) {
	for _, c := range added {
		if !c.isAlias() {
			all = append(all, h.moves(h.others(), c)...)
			continue
		}
		own, _ := h.view.Endpoint(c.service)
		for _, name := range slices.Sorted(slices.Values(h.placer.occupancy.stacksOn([]swarm.NetworkID{c.alias.Network}))) {
			_, planned := h.stack.Planned[name]
			other := h.record(name)
			changes := other.Removing || other.Head.Content != other.Healthy.Content || other.Joint.MayReturn()
			if planned || changes || slices.Contains(own.Withheld, c.alias) {
				all = append(all, h.moves(h.served(other), c)...)
			}
		}
	}
	return slices.DeleteFunc(all, func(m move) bool { return !h.canMove(m, new(h.record(m.from.service.Stack()))) })
}

// outgoing returns what peers want of the claims that this stack drops, also in commits that wait or failed.
func (h *handovers) outgoing(dropped ...claim) (all []move) {
	if len(dropped) == 0 {
		return nil
	}
	for other := range h.view.EachStack() {
		atRest := other.Head.Content == other.Healthy.Content && other.Accepted.Content == other.Healthy.Content
		if atRest || !h.isAnyPeer(other) || h.takesNothing(other) {
			continue
		}
		wanted := append(h.wanted(other.Name, h.content(other.Head)), h.wanted(other.Name, h.content(other.Accepted))...)
		moves := h.moves(dropped, except(wanted, h.proven(*other))...)
		all = append(all, slices.DeleteFunc(moves, func(m move) bool { return !h.canMove(m, other) || h.ceded(m) })...)
	}
	return all
}

// takesNothing reports whether a stack is being removed, or has failed and then left git. A removal that
// awaits approval does not count, because the giver would drop its claims without that approval.
func (h *handovers) takesNothing(r *swarm.StackRecord) bool {
	removes := func(change changelog.Change) bool { return change.Part(r.Name).Removes }
	unapproved := r.Problem != nil && r.Problem.Kind == swarm.ProblemApproval
	abandoned := r.Head.Content == "" && rolloutFailed(*r) && !unapproved
	return r.Removing || abandoned && slices.ContainsFunc(h.view.OpenChanges(r.Name), removes)
}

// gives reports whether a content of the giver's stack does without the claim, in all of its services.
func (h *handovers) gives(m move, content *swarm.Stack) bool {
	keeps := func(c claim) bool {
		exclusive := h.exclusive(move{c, m.to})
		c.service = m.from.service
		return exclusive || c.same(m.from)
	}
	return h.err == nil && !slices.ContainsFunc(h.wanted(m.from.service.Stack(), content), keeps)
}

// offered reports whether another stack is about to give a claim up.
func (h *handovers) offered(m move) bool {
	giver := h.record(m.from.service.Stack())
	return h.gives(m, h.next(giver)) || h.failedAlone(giver) && h.gives(m, h.content(giver.Head))
}

// failedAlone reports whether a giver's newest commit has failed to roll out, and takes no claim in exchange.
// Its receivers proceed without it, or a domain could never leave a broken stack.
func (h *handovers) failedAlone(giver swarm.StackRecord) bool {
	failed := rolloutFailed(giver) && !giver.Rollout.Withdrawn
	if giver.Problem != nil {
		failed = giver.Problem.Kind == swarm.ProblemQuarantine && WithdrawnFor(giver) == ""
	}
	_, planned := h.stack.Planned[giver.Name]
	heldByOperator := giver.Frozen() || changelog.HeadRolledBackManually(giver)
	if !failed || planned || heldByOperator || giver.Head.Content == "" {
		return false
	}
	added := except(h.wanted(giver.Name, h.content(giver.Head)), h.served(giver))
	takes := func(m move) bool { return m.from.service.Stack() != giver.Name }
	return !slices.ContainsFunc(h.moves(slices.Concat(h.others(), h.served(h.stack.Record)), added...), takes)
}

// ceded reports whether a stack wants a claim only because it still runs a revision from before the claim moved
// to another stack. It runs without the claim for as long as the other stack has it.
func (h *handovers) ceded(m move) bool {
	former, holder := h.record(m.to.service.Stack()), h.record(m.from.service.Stack())
	shared := !m.to.isAlias() && !h.exclusive(m)
	if hasReturned(former) || shared || !h.droppedInGit(m.to) {
		return false
	}
	had := slices.ContainsFunc(h.wanted(former.Name, h.content(former.Healthy)), m.to.same)
	// Unlike a domain, an alias can have two holders, so it must also be withheld until the holder's rollout ends.
	arrives := m.to.isAlias() && !rolloutFailed(holder) && !h.gives(m, h.next(holder))
	return had && (arrives || !h.gives(m, h.content(holder.Healthy)))
}

// droppedInGit reports whether the newest commit of a claim's stack does not request it, or cannot be loaded.
func (h *handovers) droppedInGit(c claim) bool {
	record := h.record(c.service.Stack())
	head, planned := h.stack.Planned[record.Name]
	if !planned {
		head = h.content(record.Head)
	}
	hasCommit := head != nil || record.Problem != nil
	return hasCommit && !slices.ContainsFunc(h.wanted(record.Name, head), c.same)
}

// returns reports whether this stack takes a claim back from a rollout that got it and then failed.
func (h *handovers) returns(m move) bool {
	holder, own := h.record(m.from.service.Stack()), h.stack.Record
	if !rolloutFailed(holder) || !h.gives(m, h.content(holder.Healthy)) {
		return false
	}
	return isRollback(own) || slices.ContainsFunc(h.wanted(own.Name, h.stack.Healthy), m.to.same)
}

// wouldReturn reports whether the giver would take a claim back at once, because this stack's rollout has failed.
func (h *handovers) wouldReturn(m move) bool {
	giver, back := h.record(m.from.service.Stack()), move{m.to, m.from}
	content := h.next(giver)
	if waits := giver.Rollout.Phase == swarm.PhaseWaiting && giver.Rollout.Touched.IsZero(); waits && !giver.Leaves() {
		content = h.content(giver.Healthy) // its endpoints are still those of that revision
	}
	return rolloutFailed(h.stack.Record) && h.gives(back, h.stack.Healthy) && !h.gives(m, content)
}

// runs reports whether a service has a replica that is at least in the given state, and is meant to stay.
func (h *handovers) runs(id swarm.ServiceID, state swarm.TaskState) bool {
	for t := range h.view.EachTask(id.Stack()) {
		if h.isRunning(t, id, state) {
			return true
		}
	}
	return false
}

// isRunning is the test of runs for one task. On a lost node, it keeps its last reported state, which does not count.
func (h *handovers) isRunning(t *swarm.Task, id swarm.ServiceID, state swarm.TaskState) bool {
	stays := t.Status.State.Live() && t.Desired <= swarm.DesiredRun
	if t.Service != id || t.Run != nil || !stays || t.Status.State < state {
		return false
	}
	node, known := h.view.Node(t.Node)
	return state == swarm.TaskNew || known && node.State != swarm.NodeDown
}
