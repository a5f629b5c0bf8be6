package manager

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Suspend keeps a stack as it is: no commit is rolled out until Resume.
func (m *Manager) Suspend(ctx context.Context, name swarm.StackName, why, by string) error {
	if why == "" {
		why = "by " + by
	}
	if _, err := m.record(name); err != nil {
		return fmt.Errorf("suspend %s: %w", name, err)
	}
	return m.operate(ctx, by, store.Operate{Stack: name, Suspend: &why})
}

// Resume ends Suspend, and Apply: then the stack is read from its repository again.
func (m *Manager) Resume(ctx context.Context, name swarm.StackName, by string) error {
	record, err := m.record(name)
	if err != nil {
		return fmt.Errorf("resume %s: %w", name, err)
	}
	none := ""
	if err := m.operate(ctx, by, store.Operate{Stack: name, Suspend: &none}); err != nil || record.Applied == nil {
		return err
	}
	record, _ = m.store.View().Stack(name) // a stack from `up` had no source until now
	return m.watches.Retry(ctx, record.Source)
}

func (m *Manager) operate(ctx context.Context, by string, operate store.Operate) error {
	return m.admit(ctx, store.Command{By: by, Operate: &operate})
}

func (m *Manager) record(name swarm.StackName) (swarm.StackRecord, error) {
	record, found := m.store.View().Stack(name)
	if !found {
		return record, errNoStack
	}
	return record, nil
}

// revision returns a stack's record and the content of one of its revisions.
func (m *Manager) revision(ctx context.Context, name swarm.StackName, pick func(swarm.StackRecord) swarm.Rendered) (swarm.StackRecord, *swarm.Stack, error) {
	record, err := m.record(name)
	if err != nil {
		return record, nil, err
	}
	stack, err := m.content(ctx, pick(record).Content)
	if err == nil && stack == nil {
		err = fmt.Errorf("no revision has been accepted yet: %s", problemText(record))
	}
	return record, stack, err
}

// known refuses service names that the stack does not have.
func known(stack *swarm.Stack, services []string) error {
	for _, name := range services {
		if _, found := stack.Service(name); !found {
			var names []string
			for _, service := range stack.Services {
				names = append(names, service.Name)
			}
			return fmt.Errorf("service %q not found; the stack has %v", name, names)
		}
	}
	return nil
}

func problemText(record swarm.StackRecord) string {
	if record.Problem == nil {
		return "the stack was removed"
	}
	return record.Problem.Text
}
