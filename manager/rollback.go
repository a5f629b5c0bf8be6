package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/internal/migration"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/internal/variables"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Retry forgets the quarantine of a stack's newest commit and tries it again, at once.
func (m *Manager) Retry(ctx context.Context, name swarm.StackName, by string) error {
	record, err := m.record(name)
	if err != nil {
		return fmt.Errorf("retry %s: %w", name, err)
	}
	if record.Problem != nil && record.Problem.Kind == swarm.ProblemWaiting {
		return m.watches.Retry(ctx, record.Source)
	}
	if record.AwaitsBuild() {
		return m.operate(ctx, by, store.Operate{Stack: name, Retry: true})
	}
	if record.Head.Content == "" {
		return fmt.Errorf("retry %s: latest commit %s has no valid stack: %s", name, record.Head.Revision.Short(), problemText(record))
	}
	if err := m.rotation().RenewWaiting(ctx, name, ""); err != nil {
		return fmt.Errorf("retry %s: %w", name, err)
	}
	record, _ = m.store.View().Stack(name)
	_, err = m.switchRevision(ctx, record, control.Switch{Retry: true}, "", by)
	return err
}

// switchRevision carries out a rollback or retry, and returns the revision that it leads to. The plan is
// the ID that the user has approved, if any.
func (m *Manager) switchRevision(ctx context.Context, record swarm.StackRecord, request control.Switch, plan, by string) (swarm.Revision, error) {
	name, approval := record.Name, consent{by: bySwitch, plan: plan, subject: request.Member(record)}
	if !request.Retry {
		target, err := m.renewedTarget(ctx, record, request)
		if err == nil { // the ID of a change stands for its values too, and a commit only for its files
			target, err = m.withCurrentValues(ctx, record, target, request.Rollout == 0)
		}
		if err != nil {
			return "", fmt.Errorf("roll back %s: %w", name, err)
		}
		// Undoing a rollback returns to the newest commit, which is a retry.
		if target.Content != record.Head.Content || target.Variables != record.Head.Variables || revisions.Failure(record) == nil {
			return target.Revision, m.rollBackTo(ctx, record, target, approval, by)
		}
	}
	migrate, err := m.heldMigrations(ctx, record)
	if err != nil {
		return "", fmt.Errorf("retry %s: %w", name, err)
	}
	m.allocating.Lock() // else a step between the two would find that it has to wait
	defer m.allocating.Unlock()
	retry, change := &store.Operate{Stack: name, Retry: true, Migrate: migrate}, &changelog.Request{RollsBack: !request.Retry}
	if err := m.admitAs(ctx, store.Command{By: by, Operate: retry, Change: change}, approval); err != nil {
		return "", err
	}
	return record.Head.Revision, m.skipBackoff(ctx, name)
}

// heldMigrations returns the specs that the newest commit has for the services whose migrations a restore holds.
func (m *Manager) heldMigrations(ctx context.Context, record swarm.StackRecord) (specs map[string]swarm.Digest, _ error) {
	for name, mark := range record.Restored {
		if !mark.Held() {
			continue
		}
		stack, err := m.content(ctx, record.Head.Content)
		if err != nil {
			return nil, err
		}
		if service, exists := stack.Service(name); exists && migration.Defines(stack, name) {
			if specs == nil {
				specs = make(map[string]swarm.Digest)
			}
			specs[name] = service.Spec
		}
	}
	return specs, nil
}

// rollBackTo admits a rollback. Its record names the variables that it changes.
func (m *Manager) rollBackTo(ctx context.Context, record swarm.StackRecord, target swarm.Rendered, approval consent, by string) error {
	names, err := m.ChangedVariables(ctx, revisions.Base(record), target)
	if err != nil {
		return fmt.Errorf("roll back %s: %w", record.Name, err)
	}
	change := &changelog.Request{}
	if len(names) > 0 {
		change.Summary = fmt.Sprintf("roll back to %s and its %s", target.Revision.Short(), variables.List(names))
	}
	rollback := &store.Operate{Stack: record.Name, Rollback: &target, CancelsHeld: m.store.Speaks(swarm.DefaultsLevel)}
	return m.admitAs(ctx, store.Command{By: by, Operate: rollback, Change: change}, approval)
}

// skipBackoff ends the wait of a rollout that the environment made fail.
func (m *Manager) skipBackoff(ctx context.Context, name swarm.StackName) error {
	for {
		stackView, _, err := m.viewStack(ctx, m.store.View(), name)
		if err != nil {
			return fmt.Errorf("retry %s: %w", name, err)
		}
		decision := reconciler.Retry(stackView, m.store.Now())
		if decision.Empty() {
			return nil
		}
		err = m.propose(ctx, store.Command{At: m.store.Now(), Decide: &store.Decide{Decision: decision}})
		if !errors.Is(err, store.ErrStale) { // else a commit, or another person, was faster: look again
			return err
		}
	}
}

// Rollback accepts an earlier revision again and quarantines the newer
// content. The empty revision means the last healthy one before the one that
// is accepted now.
func (m *Manager) Rollback(ctx context.Context, name swarm.StackName, to swarm.Revision, by string) (swarm.Revision, error) {
	record, err := m.record(name)
	if err != nil {
		return "", fmt.Errorf("roll back %s: %w", name, err)
	}
	return m.switchRevision(ctx, record, control.Switch{To: to}, "", by)
}

// RollbackToRollout is like Rollback, but selects a retained rollout. One revision may have had several,
// with different variables or images.
func (m *Manager) RollbackToRollout(ctx context.Context, name swarm.StackName, rollout uint64, by string) (swarm.Revision, error) {
	record, err := m.record(name)
	if err != nil {
		return "", fmt.Errorf("roll back %s: %w", name, err)
	}
	return m.switchRevision(ctx, record, control.Switch{Rollout: rollout}, "", by)
}

// renewedTarget is what to roll back to, with the secrets of now. A revision that differs
// by its former secrets alone from the accepted one is none, unless it still serves: then
// the new secret is what is rolled back.
func (r *renderer) renewedTarget(ctx context.Context, record swarm.StackRecord, request control.Switch) (swarm.Rendered, error) {
	for {
		target, err := manual.RollbackTarget(record, request.To)
		if request.Rollout != 0 {
			target, err = rolloutTarget(record, request.Rollout)
		}
		if err != nil {
			return target, err
		}
		renewed, err := r.rotation().Renewed(ctx, record, target)
		switch {
		case err != nil || renewed.Content != record.Accepted.Content:
			return renewed, err
		case target.Content == record.Healthy.Content:
			return target, nil
		}
		record.History = slices.DeleteFunc(slices.Clone(record.History), func(e swarm.Ended) bool { return e.To.Content == target.Content })
	}
}

func rolloutTarget(record swarm.StackRecord, id uint64) (swarm.Rendered, error) {
	for _, ended := range record.History {
		if ended.ID == id && ended.To.Content != record.Accepted.Content {
			return ended.To, nil
		}
	}
	return swarm.Rendered{}, errors.New("that version is not retained, or differs from the current one only in " +
		"external secrets, which a rollback does not restore; use `gitswarm secret set` for those")
}
