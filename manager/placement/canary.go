package placement

import "github.com/gitswarm/gitswarm/swarm"

// UsesRolloutSlot reports whether the stack can delay other rollouts. One that waits for a canary
// cannot, because it could block other stacks for hours.
func UsesRolloutSlot(record swarm.StackRecord) bool {
	return IsRolling(record) && !record.Rollout.HoldsCanary()
}
