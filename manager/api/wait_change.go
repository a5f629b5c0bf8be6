package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// withChange adds to a handler's response the change that the request made or approved, so that the client
// can wait for exactly that one.
func withChange[In any](s *Server, handle func(context.Context, *In) (*body[Done], error)) func(context.Context, *In) (*body[Done], error) {
	return func(ctx context.Context, in *In) (*body[Done], error) {
		before := records(s.View())
		done, err := handle(ctx, in)
		if err == nil && len(done.Body.Stacks) > 0 {
			done.Body.Change = changeBy(access.By(ctx), swarm.StackName(done.Body.Stacks[0]), before, records(s.View())).String()
		}
		return done, err
	}
}

// changeBy returns the last change of a stack that a user made or approved between two states, or zero.
func changeBy(user string, stack swarm.StackName, before, after changelog.Reader) changelog.ID {
	for id := after.LastChange(); id > before.LastChange(); id-- {
		change, _ := after.Change(id)
		if change.Kind != changelog.Commit && change.By == user && change.Part(stack) != nil {
			return id
		}
	}
	for _, open := range slices.Backward(before.OpenChanges(stack)) {
		change, _ := after.Change(open.ID)
		if part := change.Part(stack); part != nil && part.Approval.By == user && open.Part(stack).Approval.At.IsZero() {
			return open.ID
		}
	}
	return 0
}

// branchCheck finds out, once per wait, how the branches relate to a commit that their sources have passed.
// The cluster's state does not show it: a force-push may have returned to that commit, or dropped it.
type branchCheck struct {
	*Server
	goal     Goal
	fetched  map[swarm.SourceID]bool
	searched map[swarm.SourceID]bool
}

// confirm reports whether an outcome stands. Otherwise it has learned something, and the goal must be
// judged again. Only a success or a missing stack depends on the repository being reachable.
func (c *branchCheck) confirm(ctx context.Context, snap Snapshot, outcome Outcome, seen *status.Progress) (bool, error) {
	record, named := snap.Record(c.goal.Stack)
	missing := !named && outcome.Code == status.CodeError // a skipped commit may have had the stack
	for _, source := range snap.Sources {
		passed := seen.Reached(source.ID) && !status.Matches(source.Status.Head, c.goal.Revision)
		unrelated := named && record.Source != source.ID || c.goal.Source != "" && c.goal.Source != source.ID
		if !passed || source.Suspended != "" || unrelated {
			continue
		}
		if !c.fetched[source.ID] {
			err := c.Sources.SyncSource(ctx, source.ID)
			c.fetched[source.ID] = err == nil
			return false, err
		}
		if outcome.Code != CodeHealthy && !missing || c.searched[source.ID] {
			continue
		}
		if err := c.search(ctx, snap, source.ID, seen); err != nil {
			c.fetched[source.ID] = false // that fetch has probably failed too
			return false, fmt.Errorf("cannot check what has become of %s: %w", c.goal.Revision, err)
		}
		c.searched[source.ID] = true
		return false, nil
	}
	return true, nil
}

// search looks for the commit in a branch's history. One that was fetched together with a later commit
// has no record, and counts as deployed unless that one changed or removed the same stacks.
func (c *branchCheck) search(ctx context.Context, snap Snapshot, source swarm.SourceID, seen *status.Progress) error {
	var commit swarm.Revision
	found, err := c.fullSources().WentPast(ctx, source, func(r swarm.Revision) bool {
		if status.Matches(r, c.goal.Revision) {
			commit = r
		}
		return commit != ""
	})
	if err != nil {
		return err
	}
	if !found {
		seen.Drop(source)
		return nil
	}
	if _, recorded := snap.Changes.CommitResult(source, commit.Commit()); recorded {
		return nil
	}
	stacks, err := c.fullSources().ChangedAgain(ctx, source, commit, c.goal.Stack)
	seen.Changed(stacks...)
	return err
}
