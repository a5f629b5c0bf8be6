package manager

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Promote ends the canaries of services early, so that their rollout continues. No services means
// all that have a canary. It returns the services that it promoted.
func (m *Manager) Promote(ctx context.Context, name swarm.StackName, services []string, by string) ([]string, error) {
	m.allocating.Lock() // a newer rollout must not begin between the check and the proposal
	defer m.allocating.Unlock()
	record, err := m.record(name)
	if err != nil {
		return nil, fmt.Errorf("promote %s: %w", name, err)
	}
	if record.Suspended != "" {
		return nil, fmt.Errorf("promote %[1]s: the stack is suspended; run `gitswarm stack resume %[1]s` first", name)
	}
	canaries := status.Canaries(record.Rollout)
	for _, service := range services {
		if !slices.Contains(canaries, service) {
			return nil, fmt.Errorf("promote %[1]s/%[2]s: the service has no canary in progress; see `gitswarm status %[1]s`", name, service)
		}
	}
	if len(services) > 0 {
		canaries = slices.Compact(slices.Sorted(slices.Values(services)))
	}
	if len(canaries) == 0 {
		return nil, fmt.Errorf("promote %[1]s: the stack has no canary in progress; see `gitswarm status %[1]s`", name)
	}
	return canaries, m.operate(ctx, by, store.Operate{Stack: name, Promote: canaries})
}

// collectTraffic is the controller that fetches the request counts by which rollouts are judged.
func (l *leader) collectTraffic(ctx context.Context) error {
	if l.agents.traffic == nil {
		return nil
	}
	return l.stacks.traffic.Run(ctx, l.agents.traffic)
}
