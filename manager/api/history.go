package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/internal/history"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

type (
	historyQuery struct {
		Stack  string `path:"stack" maxLength:"255"`
		Before string `query:"before" maxLength:"32" doc:"list only the changes before this one, such as c-42"`
		Limit  int    `query:"limit" minimum:"1" maximum:"1000" doc:"number of changes, 50 by default; rollouts without a record follow the oldest"`
	}
	changeParam struct {
		ID string `path:"id" maxLength:"32" doc:"such as c-42"`
	}
)

func (s *Server) historyOf(view View) history.Reader {
	return history.Reader{State: records(view), Blobs: s.Blobs}
}

func (s *Server) history(ctx context.Context, in *historyQuery) (*body[[]control.HistoryEntry], error) {
	name := swarm.StackName(in.Stack)
	snap := s.snapshot(ctx, name)
	record, ok := snap.Record(name)
	if !ok {
		return nil, snap.noStack(name)
	}
	before, ok := changelog.ParseID(in.Before)
	if !ok && in.Before != "" {
		return nil, Invalid(fmt.Sprintf("invalid change ID %q", in.Before), "pass an ID such as c-42")
	}
	page := history.Page{Before: before, Limit: cmp.Or(in.Limit, control.HistoryPage)}
	entries, err := s.historyOf(s.View()).Entries(ctx, snap.Snapshot, record, page)
	if err != nil {
		return nil, err
	}
	return answer(entries)
}

func (s *Server) getChange(ctx context.Context, in *changeParam) (*body[control.ChangeRecord], error) {
	id, _ := changelog.ParseID(in.ID)
	change, err := s.historyOf(s.View()).Change(ctx, id)
	if err != nil {
		return nil, err
	}
	if change == nil || !access.CallerOf(ctx).Sees(change.Source) {
		return nil, NotFound(fmt.Sprintf("change %q not found; it may have expired", in.ID),
			"run `gitswarm stack history STACK` to list changes")
	}
	return answer(history.Describe(s.snapshot(ctx).Snapshot, change))
}

// rollbackRequest resolves the target of a rollback: an entry of the history, a revision, or "".
func (s *Server) rollbackRequest(ctx context.Context, stack swarm.StackName, to string) (control.Switch, error) {
	view := s.View()
	record, _ := view.Stack(stack)
	id, isChange := changelog.ParseID(to)
	rollout, isRollout := control.ParseRolloutName(to)
	var part *changelog.Part
	switch {
	case to == "":
		return control.Switch{}, nil
	case isChange:
		change, err := s.historyOf(view).Change(ctx, id)
		if err != nil {
			return control.Switch{}, err
		}
		if change != nil {
			part = history.PartOf(change, record)
		}
	case isRollout:
		if slices.ContainsFunc(record.History, func(e swarm.Ended) bool { return e.ID == rollout }) {
			part = &changelog.Part{Rollout: rollout}
		}
	default:
		rendered, found := status.FindRevision(record, to)
		if !found {
			return control.Switch{}, noRevision(stack, to)
		}
		return control.Switch{To: rendered.Revision}, nil
	}

	remedy := fmt.Sprintf("run `gitswarm stack history %s` to see which changes are available", stack)
	if part == nil {
		return control.Switch{}, NotFound(fmt.Sprintf("stack %s has no change %s", stack, to), remedy)
	}
	rollout, state := history.Target(record, *part)
	endsFailure := state == control.RollbackCurrent && history.RolledBack(record) // as a rollback without an ID does
	if state != control.RollbackAvailable && !endsFailure {
		return control.Switch{}, Conflict(fmt.Sprintf("cannot roll back %s to %s: %s", stack, to, unavailable[state]), remedy)
	}
	return control.Switch{Rollout: rollout}, nil
}

// unavailable explains why an entry of the history is no target for a rollback.
var unavailable = map[control.RollbackState]string{
	control.RollbackCurrent:    "the stack already has that version",
	control.RollbackUndeployed: "that change has not deployed a working version",
	control.RollbackExpired:    fmt.Sprintf("only the versions of the last %d rollouts are retained", swarm.HistoryLimit),
}
