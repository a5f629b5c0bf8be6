package placement

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// unsupportedKV reports a stack that uses the key-value store while some nodes do not provide it.
func unsupportedKV(view *store.View, stackView reconciler.View) []string {
	if slices.ContainsFunc(stackView.Accepted.Services, func(s swarm.Service) bool { return s.Task.KV }) {
		if older := nodesBelow(view, swarm.KVLevel); older != "" {
			return []string{fmt.Sprintf("give %s access to the key-value store: %s", stackView.Record.Name, older)}
		}
	}
	return nil
}
