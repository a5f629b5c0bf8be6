package manager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// An apply pauses git so that no commit overwrites what it deploys. One that is rolled back has deployed
// nothing, so the pause that it began ends with it.

// isTentative reports whether a stack would follow git again if this apply were rolled back.
func (p *applier) isTentative(name swarm.StackName) bool {
	record, _ := p.view.Stack(name)
	if p.req.FromDocker || p.hostDir != "" || !p.store.Speaks(swarm.ChangeLevel) {
		return false
	}
	if record.Applied == nil {
		return record.Reread == nil // reading git again would skip the approval of an upgrade
	}
	earlier := lastApply(p.view, record).Part(name)
	neverServed := earlier != nil && earlier.State.Outcome != changelog.Succeeded &&
		record.Healthy.Revision.Branch() != manual.AppliedRef
	return record.Applied.Tentative && neverServed
}

// lastApply returns the record of a stack's most recent apply, which is zero if there is none.
func lastApply(view *store.View, record swarm.StackRecord) (last changelog.Change) {
	for change := range view.ChangesUnder(changelog.KeyOf(record)) {
		if change.Kind == changelog.Apply && change.ID > last.ID {
			last = *change
		}
	}
	return last
}

// failedAppliesController returns stacks to git whose tentative apply was rolled back.
func (a *accepter) failedAppliesController() controller.Controller {
	tentative := make(map[swarm.StackName]bool)
	reconcile := func(ctx context.Context, request controller.Request) (_ time.Time, failed error) {
		view := a.store.View()
		for _, name := range changedStacks(view, request.Changes) {
			tentative[name] = true
		}
		for _, name := range slices.Sorted(maps.Keys(tentative)) {
			record, _ := view.Stack(name)
			if !isRolledBackApply(record) {
				delete(tentative, name)
			} else if err := a.endFailedApply(ctx, view, record); err != nil && !errors.Is(err, store.ErrStale) {
				failed = errors.Join(failed, fmt.Errorf("return %s to git: %w", name, err))
			}
		}
		return time.Time{}, failed
	}
	return controller.Controller{Name: "failed-applies", Store: a.store, Reconcile: reconcile}
}

// isRolledBackApply reports whether a tentative apply was rolled back completely, and will not be tried again.
func isRolledBackApply(record swarm.StackRecord) bool {
	rollout := record.Rollout
	rolledBack := rollout.Phase == swarm.PhaseRolledBack && rollout.Groups == nil &&
		rollout.To.Content == record.Accepted.Content && record.Accepted.Revision != record.Healthy.Revision
	mayProceed := !rollout.Again.IsZero() || rollout.Withdrawn || record.Held() || record.AwaitsBuild()
	// A giver returns only while its receiver has the failed content, and counts as successful until then.
	moves := len(record.Joint.Commits) > 0
	return record.Applied != nil && record.Applied.Tentative && rolledBack && !mayProceed && !moves
}

// endFailedApply waits for the other stacks of the apply, and changes nothing if one of them has failed too.
// That one may be holding a domain or data for this stack, and must not take a commit for its recovery.
func (a *accepter) endFailedApply(ctx context.Context, view *store.View, record swarm.StackRecord) error {
	change := lastApply(view, record)
	own := change.Part(record.Name)
	unfinished := func(p *changelog.Part) bool { return p != own && p.State.Outcome != changelog.Succeeded }
	if own == nil || own.State.Outcome != changelog.RolledBack || slices.ContainsFunc(change.Parts, unfinished) {
		return nil
	}
	if _, watched := view.Source(record.Source); !watched {
		return nil
	}
	if err := a.admit(ctx, store.Command{Operate: &store.Operate{Stack: record.Name, EndApply: record.Version}}); err != nil {
		return err
	}
	return a.watches.Retry(ctx, record.Source)
}
