package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// obstacles returns why this stack cannot begin to take over claims: the giver's part of the move still
// waits or has yet to be rolled back, or another receiver comes first.
func (h *handovers) obstacles() (found []string) {
	own := h.stack.Record
	for _, m := range h.incoming(except(h.wanted(own.Name, h.stack.Accepted), h.served(own))...) {
		giver := h.record(m.from.service.Stack())
		switch {
		case !h.exclusive(m), h.returns(m), h.ceded(m):
		case h.offered(m):
			if rival := h.rival(m.to); rival != "" {
				found = append(found, refusal(m.to, rival).Why)
			}
		case h.givesLater(m):
			found = append(found, fmt.Sprintf("%s still serves %s, because stack %s %s; see `gitswarm status %[3]s`",
				m.from.service, m.from, giver.Name, cmp.Or(h.blockedState(giver), "has yet to deploy its change")))
		case isRollback(own) && h.droppedInGit(m.to):
			found = append(found, fmt.Sprintf("%s now serves %s; also roll back stack %s to a change before the move "+
				"(see `gitswarm stack history %[3]s`), or revert the commit", m.from.service, m.from, giver.Name))
		}
	}
	return slices.Compact(found)
}

// givesLater reports whether a giver's newest commit, which may remove the stack, drops a claim but is waiting.
func (h *handovers) givesLater(m move) bool {
	giver := h.record(m.from.service.Stack())
	loaded := giver.Head.Content != "" || !headFailed(giver)
	waits := h.blockedState(giver) != "" || giver.Held() || giver.AwaitsBuild()
	return loaded && waits && h.gives(m, h.content(giver.Head))
}

// refusal fails the rollout of a second receiver before it starts anything. Its content is not quarantined,
// because the fix may be a commit to the rival.
func refusal(c claim, rival swarm.ServiceID) swarm.Handover {
	why := fmt.Sprintf("%s cannot take over %s, because %s also requests it; remove it from one of them", c.service, c, rival)
	return swarm.Handover{Peer: rival.Stack(), Why: why, Failed: true}
}

// lostTo returns the service that gets or has got a claim for which this stack competed, or "".
func (h *handovers) lostTo(m move) swarm.ServiceID {
	own := h.stack.Record
	refused := own.Rollout.Withdrawn && own.Rollout.Touched.IsZero() && rolloutFailed(own)
	holder := h.record(m.from.service.Stack())
	switch {
	case !h.exclusive(m):
	case h.offered(m):
		return h.rival(m.to)
	case refused && own.Rollout.Handover.Peer == holder.Name && !h.gives(m, h.content(holder.Head)):
		return m.from.service
	}
	return ""
}

// rival returns a service of another stack that gets a claim instead of the one that wants it, or "".
func (h *handovers) rival(c claim) swarm.ServiceID {
	names := slices.Sorted(maps.Keys(h.stack.Planned))
	for other := range h.view.EachStack() {
		if other.Accepted.Content != other.Healthy.Content && !rolloutFailed(*other) && h.isAnyPeer(other) {
			names = append(names, other.Name)
		}
	}
	for _, name := range names {
		if !h.precedes(name, c.service.Stack()) {
			continue
		}
		other := h.record(name)
		other.Name = name // a planned stack may have no record
		for _, theirs := range except(h.wanted(name, h.next(other)), h.served(other)) {
			if h.exclusive(move{theirs, c}) {
				return theirs.service
			}
		}
	}
	return ""
}

// precedes orders competing receivers: one whose rollout has begun comes first, and otherwise the name decides.
func (h *handovers) precedes(a, b swarm.StackName) bool {
	begun := func(r swarm.StackRecord) bool {
		return !RolloutPending(r) && !r.Rollout.Phase.Ended() && !r.Rollout.Withdrawn
	}
	if first := begun(h.record(a)); first != begun(h.record(b)) {
		return first
	}
	return a < b
}
