package manager

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

// PlanRollback returns what a rollback would deploy. It does not pass admission, so the rollback may still need approval.
func (m *Manager) PlanRollback(ctx context.Context, name swarm.StackName, request control.Switch) (target swarm.Rendered, err error) {
	record, err := m.record(name)
	if err == nil {
		target, err = m.renewedTarget(ctx, record, request)
	}
	if err == nil { // as in switchRevision
		target, err = m.withCurrentValues(ctx, record, target, request.Rollout == 0)
	}
	if err != nil {
		return target, fmt.Errorf("roll back %s: %w", name, err)
	}
	return target, nil
}
