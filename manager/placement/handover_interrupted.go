package placement

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// A move can be interrupted without failing: by an operator, a deployment window or a later commit.

// blocker describes what keeps a peer from its part of a move until an operator acts or a window opens.
// It returns "" if the peer proceeds automatically.
func (h *handovers) blocker(peer swarm.StackRecord, m move) string {
	if hasDoneItsPart := m.from.service.Stack() == peer.Name && h.offered(m) && !mayStillFail(peer); hasDoneItsPart {
		return ""
	}
	for _, r := range h.chain(peer.Name) {
		if state := h.blockedState(r); state != "" {
			return fmt.Sprintf("stack %s %s", r.Name, state)
		}
		if !r.Rollout.Handover.Blocked {
			break
		}
	}
	return ""
}

func (h *handovers) blockedState(peer swarm.StackRecord) string {
	underWay := peer.Accepted.Content != peer.Healthy.Content && !rolloutFailed(peer)
	switch {
	case peer.Leaves():
	case peer.IsStopped():
		return "is stopped"
	case peer.Suspended != "":
		return "is suspended"
	case peer.Problem == nil, underWay: // the problem is that of a later commit
	case peer.Problem.Kind == swarm.ProblemApproval:
		return "needs approval"
	case peer.Problem.Kind == swarm.ProblemApplied:
		return "was applied manually"
	case peer.Held() && !peer.Problem.Hold.Opens.IsZero():
		return "waits for a deployment window"
	case peer.Held() && peer.Problem.Hold.Blocked && peer.Problem.Hold.After != h.stack.Record.Name:
		return "waits for stack " + string(peer.Problem.Hold.After)
	}
	return ""
}

// revoked returns a claim that this stack has waited to give away, and that its newest commit may keep after
// all. While that commit waits, as for a build, the receiver can already have withdrawn its request.
func (h *handovers) revoked(dropped, wanted []claim) (claim, bool) {
	own := h.stack.Record
	overridesGit := own.Applied != nil || changelog.HeadRolledBackManually(own) || !own.Removing && isRollback(own)
	if own.Rollout.Handover.Peer == "" || own.Problem == nil || overridesGit {
		return claim{}, false
	}
	withdrawn := own.Rollout.Withdrawn && rolloutFailed(own) // what it lacks has left with an earlier commit
	if moved := except(h.wanted(own.Name, h.stack.Healthy), h.served(own)); len(moved) > 0 && !withdrawn {
		return claim{}, false // the wait has ended with a handover
	}
	removes := own.Held() || own.Problem.Kind == swarm.ProblemApproval
	unreadable, kept := own.Head.Content == "" && !removes, h.wanted(own.Name, h.content(own.Head))
	for _, c := range dropped {
		if (unreadable || slices.ContainsFunc(kept, c.overlaps)) && !slices.ContainsFunc(wanted, c.overlaps) {
			return c, true
		}
	}
	return claim{}, false
}

// mayComplete is false for a move whose receiver has failed, and whose newest commit no longer asks for the claim.
// Such a commit is no fix, so nothing is gained by waiting until it is approved or built.
func (h *handovers) mayComplete(m move) bool {
	receiver := h.record(m.to.service.Stack())
	if !rolloutFailed(receiver) || receiver.Rollout.Withdrawn || receiver.Head.Content == "" {
		return true
	}
	return slices.ContainsFunc(h.wanted(receiver.Name, h.content(receiver.Head)), m.to.overlaps)
}
