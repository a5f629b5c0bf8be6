package store

import (
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// Unaccepted returns updates that discard a source's pending and rejected commits. Each update
// resets a stack to its last accepted revision. A stack with no accepted revision is marked as
// removed.
func (v *View) Unaccepted(source swarm.SourceID) (stacks []AcceptStack) {
	for _, r := range v.Stacks() {
		pending := r.Problem != nil && r.Problem.Kind != swarm.ProblemQuarantine && r.Problem.Kind != swarm.ProblemApplied
		if r.Source == source && pending && (r.Problem.Hold.Failed || !changelog.IsLastHeldPart(r, v.EachStack())) {
			stacks = append(stacks, AcceptStack{
				Name: r.Name, Path: r.Path, Head: r.Accepted, Removed: r.Accepted.Content == "", Applied: r.Applied, Preview: r.Preview, Version: r.Version,
			})
		}
	}
	return stacks
}
