package history

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/swarm"
)

// Target returns whether a stack can return to what a part deployed, and the ID of the retained rollout
// that has this content. The ID is zero for the last healthy revision, which outlasts its rollout.
//
// The part's own content is never deployed: its blobs may be gone, and renames and rebuilt images rewrite
// only the retained rollouts.
func Target(stack swarm.StackRecord, part changelog.Part) (uint64, control.RollbackState) {
	content, deployed := part.To.Content, part.State.Outcome == changelog.Succeeded
	at := slices.IndexFunc(stack.History, func(e swarm.Ended) bool { return e.ID == part.Rollout })
	if at >= 0 {
		ended := stack.History[at]
		interrupted := ended.Phase == swarm.PhaseSuperseded && !part.State.Outcome.Failure()
		content, deployed = ended.To.Content, ended.Phase == swarm.PhaseHealthy || interrupted
	} else {
		content = currentDigest(stack, part)
		at = slices.IndexFunc(stack.History, func(e swarm.Ended) bool { return e.To.Content == content })
	}
	failedSince := content == stack.Accepted.Content && acceptedHasFailed(stack)
	switch {
	case !deployed, failedSince, content == "", part.Removes:
		return 0, control.RollbackUndeployed
	case content == stack.Accepted.Content, content == stack.Healthy.Content && RolledBack(stack):
		return 0, control.RollbackCurrent
	case at >= 0:
		return stack.History[at].ID, control.RollbackAvailable
	case content == stack.Healthy.Content:
		return 0, control.RollbackAvailable
	}
	return 0, control.RollbackExpired
}

// RolledBack reports whether the accepted revision has failed, and all services have returned to the last healthy one.
func RolledBack(stack swarm.StackRecord) bool {
	keepsContainers := changelog.OfPhase(stack.Rollout.Phase, "").Outcome == changelog.Failed || stack.Rollout.Groups != nil
	return acceptedHasFailed(stack) && !keepsContainers
}

func acceptedHasFailed(stack swarm.StackRecord) bool {
	return revisions.Base(stack).Content != stack.Accepted.Content
}

// currentDigest returns the digest that a part's content has now. A part without a rollout, such as a scale,
// has the content of the last healthy rollout before it.
func currentDigest(stack swarm.StackRecord, part changelog.Part) swarm.Digest {
	to := part.To
	retained := to.Content == stack.Accepted.Content || to.Content == stack.Healthy.Content ||
		slices.ContainsFunc(stack.History, func(e swarm.Ended) bool { return e.To.Content == to.Content })
	if retained || part.Rollout != 0 || to.Content == "" {
		return to.Content
	}
	for _, e := range stack.History {
		sameInputs := e.To.Revision == to.Revision && e.To.Variables == to.Variables && e.To.Uses == to.Uses
		if sameInputs && e.Phase == swarm.PhaseHealthy && !e.Began.After(part.Ended) {
			return e.To.Content
		}
	}
	return to.Content
}
