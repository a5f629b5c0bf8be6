package placement

import (
	"fmt"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// UsesRolloutSlot reports whether the stack counts towards MaxRolling. One that waits for a canary
// does not, because it could block other stacks for hours.
func UsesRolloutSlot(record swarm.StackRecord) bool {
	return IsRolling(record) && !record.Rollout.HoldsCanary()
}

// unsupportedAnalysis reports services whose requests some nodes would neither split nor count.
func unsupportedAnalysis(view *store.View, stackView reconciler.View) (found []string) {
	for _, service := range stackView.Accepted.Services {
		if service.Canary.Weight == 0 && (service.RollbackOnErrors == nil || !*service.RollbackOnErrors) {
			continue
		}
		if older := nodesBelow(view, swarm.IngressLevel); older != "" {
			found = append(found, fmt.Sprintf("update %s/%s with canary or rollback_on_errors: %s", stackView.Record.Name, service.Name, older))
		}
	}
	return found
}
