package manager

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Rebalance asks a stack, or every one, to move replicas to emptier nodes, one
// at a time, and returns how many of each service have a better node now.
func (m *Manager) Rebalance(ctx context.Context, name swarm.StackName, by string) (map[swarm.ServiceID]int, error) {
	view := m.store.View()
	records := view.Stacks()
	if name != "" {
		record, err := m.record(name)
		if err != nil {
			return nil, fmt.Errorf("rebalance %s: %w", name, err)
		}
		records = []swarm.StackRecord{record}
	}

	var stacks []reconciler.View
	for _, record := range records {
		stackView, _, err := m.viewStack(ctx, view, record.Name)
		if err != nil {
			return nil, fmt.Errorf("rebalance %s: %w", record.Name, err)
		}
		if len(reconciler.Movable(stackView.Healthy)) > 0 && !record.Removing {
			stacks = append(stacks, stackView)
		}
	}
	moves := reconciler.Moves(stacks, m.placer.Load(), m.store.Now())
	moving := make(map[swarm.StackName]bool)
	for service := range moves {
		moving[service.Stack()] = true
	}
	for _, stack := range stacks {
		// Stacks move concurrently, so one without a planned move could take the room that is
		// meant for another. A stack that cannot move yet is evaluated when it can.
		deferred := stack.Record.Frozen() || !stack.Record.Rollout.Phase.Ended()
		if name == "" && !moving[stack.Record.Name] && !deferred {
			continue
		}
		if err := m.operate(ctx, by, store.Operate{Stack: stack.Record.Name, Rebalance: true}); err != nil {
			return nil, fmt.Errorf("rebalance %s: %w", stack.Record.Name, err)
		}
	}
	return moves, nil
}
