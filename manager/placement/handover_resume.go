package placement

import (
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// The reconciler resumes a withdrawn rollout as long as its revision is the accepted one. New variables or
// secrets for the running commit take that place, and the stack's problem then remembers the peer.

// WithdrawnFor returns the stack whose failure alone blocks a stack's newest commit, or "".
func WithdrawnFor(r swarm.StackRecord) swarm.StackName {
	if r.Problem == nil || r.Problem.Kind != swarm.ProblemQuarantine || changelog.HeadRolledBackManually(r) {
		return ""
	}
	return r.Problem.Hold.After
}

// PeerRecovered reports whether the stack that WithdrawnFor names no longer keeps the move from succeeding.
func PeerRecovered(view *store.View, r swarm.StackRecord) bool {
	h := handovers{view: view, stack: reconciler.View{Record: r}}
	return !h.failed(h.record(WithdrawnFor(r)))
}
