package manager

import (
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// keepsSpread reports whether a stack has StackRecord.KeepsSpread once the candidate is accepted. A stack
// that is only read again, as after an upgrade, does not get it, and must keep its digest.
func (r *renderer) keepsSpread(c *candidate) bool {
	changed := c.touch != touchNo || c.record.Accepted.Content == ""
	return c.record.KeepsSpread || changed && r.store.Speaks(swarm.ReplicaLevel)
}

func (r *renderer) markKeepsSpread(accept *store.AcceptStacks, candidates []*candidate) {
	gains := make(map[swarm.StackName]bool)
	for _, c := range candidates {
		gains[c.found.Name] = !c.record.KeepsSpread && !c.preview && r.keepsSpread(c)
	}
	for i := range accept.Stacks {
		accept.Stacks[i].KeepsSpread = gains[accept.Stacks[i].Name]
	}
}

// trackSharing tells the reconciler which nodes are not stable yet, and the queue whether the stack waits for one.
func (a *advancer) trackSharing(stack *reconciler.View) {
	if stack.Record.Leaves() { // these stacks are advanced concurrently
		return
	}
	stack.Settling = a.queue.Settling()
	a.queue.NoteSharing(stack.Record.Name, reconciler.MaySeparate(*stack))
}
