package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Handovers returns what a stack waits for because domains, aliases or published ports move.
func (p *Placer) Handovers(view *store.View, stack reconciler.View) (result reconciler.Handovers, _ error) {
	record := stack.Record
	if !record.Removing && record.Accepted.Content == record.Healthy.Content {
		return result, nil
	}
	h := p.newHandovers(view, stack)
	next := h.next(record)
	if next == stack.Healthy {
		return result, nil
	}
	served, wanted := h.served(record), h.wanted(record.Name, next)
	added := except(wanted, served)
	dropped := slices.DeleteFunc(except(served, wanted), func(c claim) bool { return !h.isActive(c.service) })

	result.Receivers = make(map[string][]string)
	for _, m := range h.moves(dropped, added...) {
		giver, _ := stack.Healthy.Service(m.from.service.Name())
		receiver, _ := next.Service(m.to.service.Name())
		if !displaces(record.Name, receiver, record.Name, giver) {
			result.Receivers[giver.Name] = append(result.Receivers[giver.Name], receiver.Name)
		}
	}
	result.Givers = h.servingGivers(added)
	for _, m := range h.outgoing(dropped...) {
		result.Gives = append(result.Gives, m.from.service.Name())
	}
	hasHost := func(m move) bool { return m.to.host != "" }
	result.Takes = len(result.Receivers) > 0 || slices.ContainsFunc(h.incoming(added...), hasHost)
	givers := h.awaitedGivers(added)
	waits, displaced := h.awaitedReceivers(dropped, wanted, next)
	waits, result.Displaced = append(waits, givers...), displaced
	if len(waits) > 0 {
		decisive := slices.IndexFunc(waits, func(w swarm.Handover) bool { return w.Failed })
		if decisive < 0 && len(displaced) == 0 {
			decisive = slices.IndexFunc(waits, func(w swarm.Handover) bool { return w.Blocked })
		}
		result.Handover = waits[max(decisive, 0)]
		result.SwitchesData = singlewriter.SwitchesData(stack.Healthy, next)
		neededByPeer := !result.Blocked && (len(givers) > 0 || addsResources(stack.Healthy, next))
		result.Postpones = !neededByPeer && !h.replacesStoppedService(next)
	}
	return result, h.err
}

// servingGivers returns reconciler.Handovers.Givers.
func (h *handovers) servingGivers(added []claim) map[string]swarm.TaskID {
	givers := make(map[string]swarm.TaskID)
	for _, m := range h.incoming(added...) {
		if m.from.route == nil || !h.offered(m) {
			continue
		}
		for t := range h.view.EachTask(m.from.service.Stack()) {
			if h.isRunning(t, m.from.service, swarm.TaskHealthy) {
				givers[m.to.service.Name()] = t.ID
			}
		}
	}
	return givers
}

// replacesStoppedService reports whether another stack has stopped, or is stopping, a service for this one.
func (h *handovers) replacesStoppedService(next *swarm.Stack) bool {
	if len(h.stack.Record.Joint.Commits) == 0 || next == nil {
		return false
	}
	taken := joint.Taken(h.stack.Healthy, next)
	for giver := range h.view.EachStack() {
		if !giver.Joint.MayReturn() || !h.isPeer(giver) {
			continue
		}
		given := joint.Given(h.content(giver.Joint.From), h.next(*giver))
		if anyPair(given, taken, func(a, b joint.Item) bool { return a == b }) {
			return true
		}
	}
	return false
}

// isActive reports whether a service has a replica that runs or may be restarted.
func (h *handovers) isActive(id swarm.ServiceID) bool {
	newest := make(map[swarm.Replica]*swarm.Task)
	for t := range h.view.EachTask(id.Stack()) {
		if last := newest[t.Replica()]; t.Service == id && t.Run == nil && (last == nil || t.Created.After(last.Created)) {
			newest[t.Replica()] = t
		}
	}
	for _, t := range newest {
		if t.Desired <= swarm.DesiredRun {
			return true
		}
	}
	restarts := func(r swarm.Restore) bool { // a restore stops its clients only for a moment
		return r.Phase >= swarm.RestoreSwitching && !r.Phase.Ended() && slices.Contains(r.Staging.Clients.List(), id)
	}
	return len(newest) > 0 && slices.ContainsFunc(h.view.Restores(), restarts) || h.runs(id, swarm.TaskNew)
}

// awaitedReceivers returns a wait for each dropped claim that another stack has yet to take, and the
// services that must stop meanwhile.
func (h *handovers) awaitedReceivers(dropped, wanted []claim, next *swarm.Stack) (waits []swarm.Handover, displaced []string) {
	if h.stack.Healthy == nil {
		return nil, nil
	}
	leftOver := except(dropped, h.wanted(h.stack.Record.Name, h.stack.Healthy))
	dropped = slices.DeleteFunc(slices.Clone(dropped), func(c claim) bool {
		_, stays := next.Service(c.service.Name())
		old, _ := h.stack.Healthy.Service(c.service.Name())
		replicas, _ := h.stack.Record.ReplicasOf(&old)
		// A rollback would not serve such a claim, and would thereby end the wait and resume the rollout.
		return stays && (slices.Contains(leftOver, c) || replicas == 0 && !old.Mode.PerNode())
	})
	moves := h.outgoing(dropped...)
	if c, revoked := h.revoked(dropped, wanted); revoked && !slices.ContainsFunc(moves, h.mayComplete) {
		why := fmt.Sprintf("%s still serves %s, because a later commit has canceled its move", c.service, c)
		return []swarm.Handover{{Peer: h.stack.Record.Name, Why: why, Failed: true}}, nil
	}
	outranked := make(map[swarm.StackName]bool) // they cannot begin, so they take nothing
	for _, m := range moves {
		if h.exclusive(m) && h.rival(m.to) != "" {
			outranked[m.to.service.Stack()] = true
		}
	}
	for _, m := range moves {
		receiver := h.record(m.to.service.Stack())
		if !h.gives(m, next) || outranked[receiver.Name] {
			continue
		}
		if first, all := h.stopsFirst(receiver, next); !all && !slices.Contains(first, m.from.service.Name()) {
			wait := h.waitFor(receiver, m)
			wait.Failed = wait.Failed && len(first) == 0 // otherwise this stack is about to roll back
			if displaced = append(displaced, first...); len(first) > 0 {
				waits = slices.Insert(waits, 0, wait) // the stored peer is the one whose deadline counts
			} else {
				waits = append(waits, wait)
			}
		}
	}
	for _, c := range dropped {
		private := c.isAlias() && strings.HasPrefix(string(c.alias.Network), string(c.service.Stack())+"/")
		taken := slices.ContainsFunc(moves, func(m move) bool { return m.from == c })
		if private || taken || slices.ContainsFunc(wanted, c.overlaps) {
			continue
		}
		if peer, found := h.unreadablePeer(); found {
			why := fmt.Sprintf("%s still serves %s, which may be moving to stack %s, whose commit was not accepted", c.service, c, peer.Name)
			waits = append(waits, swarm.Handover{Peer: peer.Name, Why: why, Failed: headFailed(peer)})
		} else if source := h.laggingSource(); source != "" && !c.isAlias() {
			why := fmt.Sprintf("%s still serves %s until source %s has fetched the same commit; run `gitswarm source sync %[3]s`",
				c.service, c, source)
			waits = append(waits, swarm.Handover{Peer: h.stack.Record.Name, Why: why}) // no receiver is known yet
		}
		break
	}
	return waits, displaced
}

// laggingSource returns another source of the same branch that is at a different commit, or "". The commit
// that drops a claim from this stack may add it to one of that source.
func (h *handovers) laggingSource() swarm.SourceID {
	record := &h.stack.Record
	own, watched := h.view.Source(record.Source)
	fetches := func(s swarm.Source) bool { return s.Approved && s.Suspended == "" && s.Status.Problem == "" }
	fromGit := watched && fetches(own) && followsSource(record) && record.Applied == nil
	if !fromGit || !h.crossesStacks() {
		return ""
	}
	for _, other := range h.view.Sources() {
		sameBranch := other.URL == own.URL && other.Status.Head.Branch() == own.Status.Head.Branch()
		if sameBranch && fetches(other) && other.Status.Head != own.Status.Head {
			return other.ID
		}
	}
	return ""
}

// unreadablePeer returns a stack of the same change whose claims are unknown, because it could not be rendered.
func (h *handovers) unreadablePeer() (swarm.StackRecord, bool) {
	own := h.stack.Record
	changes := sync.OnceValue(h.relatedChanges)
	// An apply postpones a removal, so the commit that renamed the stack may be any earlier one.
	postponed := own.Removing && own.Accepted.Revision.Branch() == manual.AppliedRef && own.Applied == nil
	for other := range h.view.EachStack() {
		if other.Head.Content != "" || other.Problem == nil || !h.isPeer(other) || h.takesNothing(other) {
			continue
		}
		involved := other.Name == own.Rollout.Handover.Peer || postponed && other.Accepted.Content == ""
		for _, change := range changes() {
			part := change.Part(other.Name)
			involved = involved || part != nil && !part.Removes
		}
		if involved {
			return *other, true
		}
	}
	return swarm.StackRecord{}, false
}

// relatedChanges returns the open changes of this stack and of the receivers that it may have waited for. A later
// commit can move a claim on from such a receiver without changing this stack.
func (h *handovers) relatedChanges() (all []changelog.Change) {
	own := h.stack.Record
	stacks := map[swarm.StackName]bool{own.Name: true}
	if rolloutFailed(own) {
		stacks[cmp.Or(WithdrawnFor(own), own.Rollout.Handover.Peer, own.Name)] = true
	}
	for _, change := range h.view.OpenChanges(own.Name) {
		for _, part := range change.Parts {
			stacks[part.Stack] = true
		}
	}
	for name := range stacks {
		all = append(all, h.view.OpenChanges(name)...)
	}
	return all
}

// awaitedGivers returns a wait for each added claim that another stack still has.
func (h *handovers) awaitedGivers(added []claim) (waits []swarm.Handover) {
	own := h.stack.Record
	// A withdrawn rollout would resume at once, and its earlier tasks exempt it from the pre-flight checks.
	begun := !RolloutPending(own) || own.Rollout.Withdrawn && rolloutFailed(own) && !own.Rollout.Touched.IsZero()
	for _, m := range h.incoming(except(added, h.wanted(own.Name, h.stack.Healthy))...) {
		giver := h.record(m.from.service.Stack())
		switch rival := h.lostTo(m); {
		case h.returns(m):
		case rival != "":
			waits = append(waits, refusal(m.to, rival))
		case h.offered(m) && h.failedAlone(giver) && len(h.stack.Obstacles) == 0:
			why := fmt.Sprintf("%s still serves %s until %s is healthy", m.from.service, m.from, m.to.service)
			waits = append(waits, swarm.Handover{Peer: giver.Name, Why: why})
		case h.offered(m):
			waits = append(waits, h.waitFor(giver, m))
		case !h.exclusive(m):
		case giver.Head.Content != "" && h.gives(m, h.content(giver.Head)), begun && h.givesLater(m):
			waits = append(waits, h.waitFor(giver, m))
		case begun: // otherwise the pre-flight checks report the conflict
			why := fmt.Sprintf("%s still serves %s, and no longer gives it up", m.from.service, m.from)
			waits = append(waits, swarm.Handover{Peer: giver.Name, Why: why, Failed: true})
		}
	}
	return waits
}

func (h *handovers) waitFor(peer swarm.StackRecord, m move) swarm.Handover {
	wait := swarm.Handover{Peer: peer.Name, Failed: h.failed(peer)}
	reason := fmt.Sprintf("until stack %s is ready for the move to %s", peer.Name, m.to.service)
	if wait.Failed {
		reason = fmt.Sprintf("instead of %s, because stack %s failed to deploy", m.to.service, peer.Name)
	} else if blocker := h.blocker(peer, m); blocker != "" {
		wait.Blocked, reason = true, fmt.Sprintf("instead of %s, because %s", m.to.service, blocker)
	}
	wait.Why = fmt.Sprintf("%s still serves %s %s", m.from.service, m.from, reason)
	return wait
}

// chain returns a stack, the one that it waits for, and so on. It ends before this stack and before a cycle.
func (h *handovers) chain(name swarm.StackName) (all []swarm.StackRecord) {
	seen := map[swarm.StackName]bool{"": true, h.stack.Record.Name: true}
	for !seen[name] {
		seen[name] = true
		record := h.record(name)
		all, name = append(all, record), cmp.Or(WithdrawnFor(record), record.Rollout.Handover.Peer)
	}
	return all
}

// failed reports whether a peer cannot do its part. A withdrawn rollout counts only as long as its cause
// does, or two stacks would keep each other failed. An unapproved fix does not resume one.
func (h *handovers) failed(peer swarm.StackRecord) bool {
	own := h.stack.Record
	withdrawn := own.Rollout.Withdrawn && rolloutFailed(own) && !own.Removing || WithdrawnFor(own) != ""
	for _, r := range h.chain(peer.Name) {
		switch fixUnderWay := r.Problem != nil && !headFailed(r); {
		case r.Held() && r.Problem.Hold.Failed:
			return r.Problem.Hold.After != h.stack.Record.Name
		case withdrawn && fixUnderWay && h.awaitsApproval(r):
			return true
		case r.Removing && r.Rollout.Handover.Failed: // its receiver comes next
		case r.Removing, fixUnderWay:
			return false
		case WithdrawnFor(r) != "":
		case !rolloutFailed(r):
			awaitsResume := r.Problem != nil && r.Problem.Kind == swarm.ProblemApplied
			return headFailed(r) && !awaitsResume && r.Accepted.Content == r.Healthy.Content
		case !r.Rollout.Withdrawn:
			return true
		}
	}
	return false
}

// awaitsApproval reports whether a stack's newest commit needs approval, or is held for a stack that does.
func (h *handovers) awaitsApproval(r swarm.StackRecord) bool {
	if r.Held() {
		r = h.record(r.Problem.Hold.After)
	}
	return r.Problem != nil && r.Problem.Kind == swarm.ProblemApproval
}

func headFailed(r swarm.StackRecord) bool {
	final := []swarm.ProblemKind{swarm.ProblemLoad, swarm.ProblemPolicy, swarm.ProblemQuarantine, swarm.ProblemBuildFailed}
	return r.Problem != nil && slices.Contains(final, r.Problem.Kind) || isQuarantined(r, r.Head)
}

func rolloutFailed(r swarm.StackRecord) bool {
	failed := []swarm.Phase{swarm.PhaseFailed, swarm.PhasePaused, swarm.PhaseRollingBack, swarm.PhaseRolledBack}
	return isQuarantined(r, r.Accepted) || r.Rollout.To.Content == r.Accepted.Content && slices.Contains(failed, r.Rollout.Phase)
}

// goesFirst reports whether a receiver cannot start until this stack has reached its next content. It may
// also wait for a third stack that cannot: through after:, or for a network or volume. The data and
// the capacity of the stopped services count as free.
func (h *handovers) goesFirst(receiver swarm.StackRecord, next *swarm.Stack, stopped ...string) bool {
	seen := make(map[swarm.StackName]bool)
	for receiver.Held() && receiver.Problem.Hold.After != "" && !seen[receiver.Name] {
		if seen[receiver.Name] = true; receiver.Problem.Hold.After == h.stack.Record.Name {
			// No stack deploys after a removed one, and this rollout cannot end a wait for a later commit.
			return !h.stack.Record.Removing && h.stack.Record.Problem == nil
		}
		receiver = h.record(receiver.Problem.Hold.After)
	}
	content := h.content(receiver.Accepted)
	if content == nil || h.stack.Healthy == nil || rolloutFailed(receiver) {
		return false
	}
	blocks := func(r swarm.StackRecord) bool {
		displaced := !r.Removing && needsResourcesOf(h.content(r.Accepted), h.withLeftoverWriters(), next, stopped...)
		return displaced || h.holdsRoomOf(r, next, stopped)
	}
	return blocks(receiver) || len(h.placer.MissingExternals(h.view, content)) > 0 && slices.ContainsFunc(h.changingPeers(), blocks)
}

// changingPeers returns the peers that are being updated or removed.
func (h *handovers) changingPeers() (all []swarm.StackRecord) {
	for other := range h.view.EachStack() {
		changes := other.Removing || other.Accepted.Content != other.Healthy.Content && !rolloutFailed(*other)
		if changes && h.isPeer(other) {
			all = append(all, *other)
		}
	}
	return all
}

// holdsRoomOf reports whether a waiting stack fits on the nodes only after this one has reached its next
// content, possibly together with other stacks that wait for a handover.
func (h *handovers) holdsRoomOf(waiting swarm.StackRecord, next *swarm.Stack, stopped []string) bool {
	if waiting.Rollout.Phase != swarm.PhaseWaiting || waiting.Removing || waiting.Frozen() {
		return false
	}
	stack, err := h.placer.viewStack(h.view, waiting.Name)
	if h.err = cmp.Or(h.err, err); err != nil || stack.Accepted == nil {
		return false
	}
	var anyway, all Prospect
	for _, t := range h.stack.Tasks {
		if slices.Contains(stopped, t.Service.Name()) {
			anyway.stopped = append(anyway.stopped, t.ID)
		}
	}
	all.Add(h.view, h.stack.Record.Name, h.stack.Healthy, next)
	for _, other := range h.changingPeers() {
		all.Add(h.view, other.Name, h.content(other.Healthy), h.next(other))
		if other.Rollout.Handover.Peer == "" && other.Rollout.Phase != swarm.PhaseWaiting {
			anyway.Add(h.view, other.Name, h.content(other.Healthy), h.next(other))
		}
	}
	return h.placer.lacksCapacity(h.view, stack, anyway.stopped...) && len(h.placer.LastingObstacles(h.view, stack, &all)) == 0
}

// lacksCapacity reports whether a replica of the accepted revision fits on no node, even without the given tasks.
func (p *Placer) lacksCapacity(view *store.View, stack reconciler.View, gone ...swarm.TaskID) bool {
	_, placements := p.tryPlan(view, stack, reconciler.DiffContent(stack), gone...)
	return slices.ContainsFunc(placements, hasNoNode)
}

// needsResourcesOf reports whether a receiver needs data, a port, an address or a subnet that a giver has
// until it reaches its next content. The data of the stopped services counts as free.
func needsResourcesOf(receiver, giver, next *swarm.Stack, stopped ...string) bool {
	if receiver == nil {
		return false
	}
	for _, old := range giver.Services {
		if slices.Contains(stopped, swarm.DeclaredService(old.Name)) {
			old.Task.Mounts = nil
		}
		kept, _ := next.Service(old.Name)
		for _, service := range receiver.Services {
			if displaces(receiver.Name, service, giver.Name, old) && !displaces(receiver.Name, service, giver.Name, kept) {
				return true
			}
		}
	}
	return anyPair(receiver.Networks, giver.Networks, func(a, b swarm.Network) bool { return a.Subnet != "" && a.Subnet == b.Subnet })
}

// displaces reports whether a service needs the data, a host-mode port or a fixed address of an old one.
func displaces(stack swarm.StackName, service swarm.Service, oldStack swarm.StackName, old swarm.Service) bool {
	return anyPair(service.Task.HostPorts, slices.Concat(old.Ports, old.Task.HostPorts), swarm.Port.Excludes) ||
		anyPair(service.Ports, old.Task.HostPorts, swarm.Port.Excludes) ||
		needsData(stack, service, oldStack, old) ||
		anyPair(service.Task.Networks, old.Task.Networks, func(a, b swarm.Attachment) bool {
			return a.Address != "" && a.Address == b.Address
		})
}

func needsData(stack swarm.StackName, service swarm.Service, oldStack swarm.StackName, old swarm.Service) bool {
	singleWriters := singlewriter.Required(&service) && singlewriter.Required(&old)
	return singleWriters && anyPair(service.Task.Mounts, old.Task.Mounts, func(a, b swarm.Mount) bool {
		return a.WrittenData(stack) != "" && a.WrittenData(stack) == b.WrittenData(oldStack)
	})
}

func anyPair[T any](first, second []T, match func(a, b T) bool) bool {
	return slices.ContainsFunc(first, func(a T) bool {
		return slices.ContainsFunc(second, func(b T) bool { return match(a, b) })
	})
}

// addsResources reports whether the next content has a new network or volume, which a receiver may need.
func addsResources(healthy, next *swarm.Stack) bool {
	if healthy == nil || next == nil {
		return false
	}
	return slices.ContainsFunc(next.Networks, func(n swarm.Network) bool {
		return !slices.ContainsFunc(healthy.Networks, func(old swarm.Network) bool { return old.Name == n.Name && old.KnownAs == n.KnownAs })
	}) || slices.ContainsFunc(next.Volumes, func(v swarm.Volume) bool {
		return !slices.ContainsFunc(healthy.Volumes, func(old swarm.Volume) bool { return old.Name == v.Name })
	})
}
