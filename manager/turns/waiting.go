package turns

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// waitingStacks maps the stacks whose rollouts have not begun, or that wait for a handover,
// to the revisions that they wait for.
type waitingStacks map[swarm.StackName]swarm.Revision

func (w waitingStacks) track(record swarm.StackRecord) {
	waits := !record.Leaves() && record.Rollout.Phase == swarm.PhaseWaiting
	if delete(w, record.Name); waits || record.Rollout.Handover.Peer != "" {
		w[record.Name] = record.Rollout.To.Revision
	}
}

// order sorts stacks for one pass. Those that do not wait come first. The others follow by the
// number of stacks that wait for the same revision, so that a large commit cannot starve a small one.
func (w waitingStacks) order(names stackSet) []swarm.StackName {
	size := make(map[swarm.Revision]int)
	for name := range names {
		if revision, waits := w[name]; waits {
			size[revision]++
		}
	}
	rank := func(name swarm.StackName) int {
		if revision, waits := w[name]; waits {
			return size[revision]
		}
		return 0
	}
	return slices.SortedFunc(maps.Keys(names), func(a, b swarm.StackName) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b))
	})
}
