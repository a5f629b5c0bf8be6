package manager

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// SetStopped stops all containers of a stack, or starts them again.
func (m *Manager) SetStopped(ctx context.Context, name swarm.StackName, stopped bool, by string) error {
	m.allocating.Lock() // the reconciler relies on all existing tasks being older than the stop
	defer m.allocating.Unlock()
	return m.operate(ctx, by, store.Operate{Stack: name, Stop: stopped, Start: !stopped})
}
