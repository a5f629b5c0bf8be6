package manager

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/internal/variables"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// What is stored is what runs. Whenever a stack turns to a revision that was rendered with other values, the same
// Raft log entry stores those values, so that the next change deploys only itself. followVariables is that rule.
// It applies to a rollout that turns back, a refused change, a manual rollback and a retry.

// followVariables returns the update of a stack's stored variables for its turn to a revision, or nil. A value stays
// if that revision does not use it, because a later commit may need it. So does one that none of the revisions in
// from has, because it was set since.
func (s *clusterState) followVariables(
	ctx context.Context, view *store.View, record swarm.StackRecord, to swarm.Rendered, from ...swarm.Rendered,
) (*store.FollowVariables, error) {
	previous := view.Variables(record.Source, record.Name, false)
	if record.Preview != nil || to.Content == "" || previous == to.Variables || !s.store.Speaks(swarm.DefaultsLevel) {
		return nil, nil
	}
	stored, err := s.variableSet(ctx, previous)
	target, targetErr := s.variableSet(ctx, to.Variables)
	err = errors.Join(err, targetErr)
	var left []variables.Set
	for _, revision := range from {
		set, setErr := s.variableSet(ctx, revision.Variables)
		left, err = append(left, set), errors.Join(err, setErr)
	}
	next := stored.Follow(target, left, to.Uses.MayInclude, s.now())
	if err != nil || next.Summary == "" {
		return nil, err
	}
	update := &store.FollowVariables{
		Previous: previous, Content: to.Variables, Renders: record.Applied == nil && record.Head.Revision != to.Revision,
	}
	if !next.Equal(target) {
		update.Content, err = s.putVariableSet(ctx, next)
	}
	return update, err
}

func (s *clusterState) putVariableSet(ctx context.Context, set variables.Set) (swarm.Digest, error) {
	data, err := codec.Encode(set)
	if err != nil {
		return "", err
	}
	return s.blobs.PutSecret(ctx, data)
}

// variablesOfDecision follows a rollout that turns back for good, or that is tried again after all.
func (s *clusterState) variablesOfDecision(ctx context.Context, view *store.View, record swarm.StackRecord, d swarm.Decision) *store.FollowVariables {
	if d.Rollout == nil {
		return nil
	}
	next := *d.Rollout
	hadTurned := record.Rollout.To.Content == next.To.Content && turnedBack(record.Rollout)
	appliesOtherFiles := record.Applied != nil && next.From.Revision != next.To.Revision // the next apply brings both again
	if hadTurned == turnedBack(next) || appliesOtherFiles {
		return nil
	}
	from, to := next.To, next.From
	if hadTurned {
		from, to = to, from
	}
	update, err := s.followVariables(ctx, view, record, to, from)
	if err != nil { // unreadable variables must not hold up a rollback
		s.log.Warn("the stored variables do not follow the rollout", "stack", record.Name, "err", err)
		return nil
	}
	return update
}

// turnedBack reports whether a rollout returns to the healthy revision, and will not be retried automatically.
func turnedBack(r swarm.Rollout) bool { return !r.Turned.IsZero() && r.Again.IsZero() && !r.Withdrawn }

// variablesOfOperation follows a manual rollback, a retry or a redeployment.
func (s *clusterState) variablesOfOperation(ctx context.Context, view *store.View, o store.Operate) (*store.FollowVariables, error) {
	record, _ := view.Stack(o.Stack)
	switch {
	case o.Rollback != nil && record.Applied != nil: // Head has values that wait for the next apply
		return s.followVariables(ctx, view, record, *o.Rollback, record.Accepted, record.Healthy)
	case o.Rollback != nil:
		return s.followVariables(ctx, view, record, *o.Rollback, record.Accepted, record.Healthy, record.Head)
	case record.VariablesPending: // Head is about to get the stored values
	case o.Retry:
		return s.followVariables(ctx, view, record, record.Head, revisions.Base(record))
	case o.Accept != nil:
		return s.followVariables(ctx, view, record, *o.Accept, revisions.Base(record))
	}
	return nil, nil
}

// takeBackRefusedVariables follows the stacks for which a source refuses nothing but new variables.
func (s *clusterState) takeBackRefusedVariables(ctx context.Context, view *store.View, accept *store.AcceptStacks) (err error) {
	for i, update := range accept.Stacks {
		record, _ := view.Stack(update.Name)
		base, stored := revisions.Base(record), view.Variables(record.Source, record.Name, false)
		isNew := update.Head.Variables == stored && stored != record.Head.Variables
		if !isNew || !refuses(update.Problem) || update.Head.Revision != base.Revision || record.Applied != nil {
			continue
		}
		if accept.Stacks[i].Variables, err = s.followVariables(ctx, view, record, base, update.Head); err != nil {
			return fmt.Errorf("take back the variables of %s: %w", update.Name, err)
		}
	}
	return nil
}

// refuses reports whether a problem, which may be nil, is a refusal by the loader or by policy.
func refuses(p *swarm.Problem) bool {
	return p != nil && (p.Kind == swarm.ProblemLoad || p.Kind == swarm.ProblemPolicy)
}

// followedVariablesController has a stack's newest commit rendered again once the stored variables have followed
// an earlier one.
func (a *accepter) followedVariablesController() controller.Controller {
	requested := make(map[swarm.StackName]swarm.Digest)
	reconcile := func(ctx context.Context, request controller.Request) (_ time.Time, failed error) {
		view := a.store.View()
		for _, name := range changedStacks(view, request.Changes) {
			record, _ := view.Stack(name)
			stored := view.Variables(record.Source, name, false)
			if last, known := requested[name]; !needsRunningUpdate(view, name) {
				delete(requested, name)
			} else if !known || last != stored {
				requested[name], failed = stored, errors.Join(failed, a.watches.Retry(ctx, record.Source))
			}
		}
		return time.Time{}, failed
	}
	return controller.Controller{Name: "variables", Store: a.store, Reconcile: reconcile}
}
