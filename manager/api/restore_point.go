package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/history"
	"github.com/gitswarm/gitswarm/manager/internal/migration"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// resolvePoint returns the moment that a request selects in the data of a stack, or nil if it selects none.
func (s *Server) resolvePoint(ctx context.Context, in control.PointSelector, source swarm.StackName) (*control.PlannedPoint, error) {
	switch {
	case in.At != nil && in.Before != "":
		return nil, Invalid("the request names both a time and a change", "set only one of at and before")
	case in.At != nil && in.At.IsZero():
		return nil, Invalid("the time to restore to is empty", "pass a time within a period that `gitswarm backup ls` lists")
	case in.At != nil:
		return &control.PlannedPoint{Time: *in.At}, nil
	case in.Before == "":
		return nil, nil
	}
	snap := s.snapshot(ctx, source)
	record, ok := snap.Record(source)
	if !ok {
		return nil, NotFound(fmt.Sprintf("stack %q not found, so its changes are unknown", source), "pass a time with --at")
	}
	stacks := slices.DeleteFunc(slices.Clone(snap.Stacks), func(r swarm.StackRecord) bool { return !snap.SameEnvironment(r, record) })
	attempts, err := s.attempts(ctx, stacks, in.Before)
	if err != nil {
		return nil, err
	}
	remedy := fmt.Sprintf("run `gitswarm stack history %s` to list changes, or pass a time with --at", source)
	if len(attempts) == 0 {
		return nil, NotFound(fmt.Sprintf("the environment of %s has no change or deployed commit %q; it may have expired", source, in.Before), remedy)
	}
	for _, c := range attempts {
		if at := history.FirstTouch(c, stacks); !at.IsZero() {
			point := &control.PlannedPoint{Time: at, Change: c.ID.String(), Summary: c.Summary}
			if len(attempts) > 1 {
				point.Notes = []string{fmt.Sprintf("commit %s was deployed or tried %d times; %s is the first attempt that touched a container",
					c.Revision.Short(), len(attempts), c.ID)}
			}
			return point, nil
		}
	}
	last := attempts[len(attempts)-1]
	return nil, Conflict(fmt.Sprintf("change %s (%s) has deployed nothing to the environment of %s; it began at %s",
		last.ID, last.State().Outcome, source, last.Began.UTC().Format(time.RFC3339)), remedy)
}

// attempts returns the change with an ID, or the changes that deployed a commit to the stacks, oldest first.
func (s *Server) attempts(ctx context.Context, stacks []swarm.StackRecord, text string) ([]*changelog.Change, error) {
	reader := s.historyOf(s.View())
	if id, ok := changelog.ParseID(text); ok {
		change, err := reader.Change(ctx, id)
		if change == nil {
			return nil, err
		}
		return []*changelog.Change{change}, nil
	}
	attempts, err := reader.Attempts(ctx, stacks, text)
	if slices.ContainsFunc(attempts, func(c *changelog.Change) bool { return c.Revision.Commit() != attempts[0].Revision.Commit() }) {
		return nil, Invalid(fmt.Sprintf("several commits begin with %q", text), "pass more digits, or the ID of a change")
	}
	return attempts, err
}

// stackOfVolume returns the stack whose changes concern a volume. For an external volume, it is the one that backs it up.
func (s *Server) stackOfVolume(id swarm.VolumeID) swarm.StackName {
	stack, _, owned := strings.Cut(s.volumeName(id), "/")
	if !owned {
		for _, b := range s.replicated(s.View()).Backups() {
			if b.Volume == id {
				stack = cmp.Or(string(b.Service.Stack()), stack)
			}
		}
	}
	return swarm.StackName(stack)
}

// undoesChange reports whether a restore takes a stack's own data to before a change. Migrations must not run
// then, because they would repeat what the restore is meant to undo.
func undoesChange(point *control.PlannedPoint, source, target swarm.StackName) bool {
	return point != nil && point.Change != "" && source == target
}

// noteSkippedMigrations tells the user of such a restore if the running release may need its migrations.
func noteSkippedMigrations(point *control.PlannedPoint, snap status.Snapshot, target swarm.StackName) {
	record, _ := snap.Record(target)
	digest := status.Target(record).Content
	if digest == "" || history.RolledBack(record) {
		return
	}
	content, known := snap.Content(digest) // unlike ContentOf, with the pre_start steps
	if known && slices.ContainsFunc(content.Services, func(s swarm.Service) bool { return migration.Defines(content, s.Name) }) {
		point.Notes = append(point.Notes, fmt.Sprintf("the migrations of %[1]s do not run on the restored data until its next commit; "+
			"revert or fix %[2]s, and run `gitswarm rollback %[1]s` if the application needs them meanwhile",
			target, point.Change))
	}
}
