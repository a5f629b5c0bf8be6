package placement

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// obstacles returns why this stack cannot begin to take over claims: the giver's part of the move still
// waits, or another receiver comes first.
func (h *handovers) obstacles() (found []string) {
	own := h.stack.Record
	for _, m := range h.incoming(except(h.wanted(own.Name, h.stack.Accepted), h.served(own))...) {
		giver := h.record(m.from.service.Stack())
		asks := giver.Problem != nil && giver.Problem.Kind == swarm.ProblemApproval
		switch {
		case !h.exclusive(m), h.returns(m):
		case h.offered(m):
			if rival := h.rival(m.to); rival != "" {
				found = append(found, fmt.Sprintf("%s cannot take over %s from %s, because %s does; remove it from one of them",
					m.to.service.Name(), m.to, m.from.service, rival))
			}
		case (asks || giver.Held() || giver.AwaitsBuild()) && h.gives(m, h.content(giver.Head)):
			state := "is not deployed yet"
			if asks {
				state = "needs approval"
			}
			found = append(found, fmt.Sprintf("%s still serves %s, because the change to stack %s %s; see `gitswarm status %[3]s`",
				m.from.service, m.from, giver.Name, state))
		}
	}
	return slices.Compact(found)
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
	begun := func(r swarm.StackRecord) bool { return !RolloutPending(r) && !r.Rollout.Phase.Ended() }
	if first := begun(h.record(a)); first != begun(h.record(b)) {
		return first
	}
	return a < b
}
