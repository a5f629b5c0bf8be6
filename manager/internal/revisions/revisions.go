// Package revisions relates the revisions in a stack's record: which one the next change builds on,
// and how to replace it without losing a newer commit. It proposes nothing.
package revisions

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Base returns the revision that the next change builds on: the one whose containers are serving or
// about to serve. It is never a revision that was rolled back.
func Base(record swarm.StackRecord) swarm.Rendered {
	if record.Rollout.Phase == swarm.PhaseWaiting && record.Rollout.To.Content == record.Accepted.Content {
		return record.Accepted // it has not failed and will proceed automatically
	}
	record.Suspended = "" // a revision that waits for `resume` will proceed too
	return status.Target(record)
}

// Update returns an update that sets the record's head and problem and keeps its other fields.
func Update(record swarm.StackRecord, head swarm.Rendered, problem *swarm.Problem) store.AcceptStack {
	update := store.AcceptStack{
		Name: record.Name, Path: record.Path, Head: head, Problem: problem, Warnings: record.Warnings, Version: record.Version,
		Inputs: record.Inputs, Applied: record.Applied, Preview: record.Preview,
	}
	if head.Revision == record.Head.Revision && head.Content != "" {
		update.Transfer = record.Transfer
	}
	return update
}

// Instead returns the updates that deploy next while the stack's newest commit stays blocked. If that
// commit was accepted and then failed, it is recorded as the given revision.
func Instead(record swarm.StackRecord, next, failed swarm.Rendered) []store.AcceptStack {
	blocked := Update(record, record.Head, record.Problem)
	if blocked.Problem == nil {
		blocked.Head, blocked.Problem = failed, Failure(record)
	}
	blocked.Version = 0 // the first update changes the version
	return []store.AcceptStack{Update(record, next, nil), blocked}
}

// Failure returns the problem that keeps a stack's newest commit from being deployed again after it
// failed or was rolled back, or nil if neither happened.
func Failure(record swarm.StackRecord) *swarm.Problem {
	switch {
	case record.Problem != nil && record.Problem.Kind == swarm.ProblemQuarantine:
		return new(*record.Problem)
	case record.Problem != nil || Base(record).Content == record.Accepted.Content:
		return nil
	}
	why := record.Rollout.Why
	if Withdrawn(record) {
		peer := cmp.Or(record.Rollout.Handover.Peer, record.Name) // none is left if it has recovered already
		return &swarm.Problem{Kind: swarm.ProblemQuarantine, Text: why, Hold: swarm.Hold{After: peer}}
	}
	for _, q := range record.Quarantine {
		if q.Content == record.Accepted.Content {
			why = q.Why
		}
	}
	return &swarm.Problem{Kind: swarm.ProblemQuarantine, Text: fmt.Sprintf(
		"%s failed: %s; change it, or run `gitswarm retry %s`", record.Accepted.Revision.Short(), why, record.Name)}
}

// Withdrawn reports whether the accepted revision has failed only because another stack did.
func Withdrawn(record swarm.StackRecord) bool {
	return record.Rollout.Withdrawn && record.Rollout.To.Content == record.Accepted.Content
}

// RolledBackVariables reports whether an operator rolled back the variables of the last healthy
// revision, and the earlier ones have not become healthy.
func RolledBackVariables(record swarm.StackRecord) bool {
	healthy := record.Healthy
	return record.Accepted.Revision == healthy.Revision && record.Accepted.Variables != healthy.Variables &&
		slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == healthy.Content })
}

// Redundant returns the ID of the oldest rollout in a full history that only repeated the one before it, as a
// restart does, or zero. Evicting it keeps regular restarts from displacing the targets for a rollback.
func Redundant(history []swarm.Ended) uint64 {
	if len(history) < swarm.HistoryLimit {
		return 0
	}
	for i := len(history) - 2; i >= 0; i-- {
		ended, previous := history[i], history[i+1]
		bothHealthy := ended.Phase == swarm.PhaseHealthy && previous.Phase == swarm.PhaseHealthy
		if bothHealthy && ended.To.Content == previous.To.Content {
			return ended.ID
		}
	}
	return 0
}
