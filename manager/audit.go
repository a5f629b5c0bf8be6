package manager

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Audit records an event that says who made an API request.
func (m *Manager) Audit(ctx context.Context, event swarm.Event) error {
	keep := m.store.Speaks(swarm.ChangeLevel)
	if !keep {
		event.Source = ""
	}
	_, err := m.store.Propose(ctx, store.Command{By: event.By, Audit: &event, KeepAudits: keep})
	return err
}
