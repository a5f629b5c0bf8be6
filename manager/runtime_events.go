package manager

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// runtimeEvent returns a decision that records an event if the stack went down or recovered outside
// a rollout. It also returns when to check again. If requeueAt is set, the returned time is no
// later than requeueAt.
func (a *advancer) runtimeEvent(ctx context.Context, stackView reconciler.View, now, requeueAt time.Time) (swarm.Decision, time.Time) {
	record := stackView.Record
	decision := swarm.Decision{Stack: record.Name, Version: record.Version}
	if record.Leaves() {
		return decision, requeueAt
	}

	change := a.statusOf(ctx, stackView, now).NewsOf(record, a.unreported[record.Name])
	if a.unreported[record.Name] = change.Since; change.Since.IsZero() {
		delete(a.unreported, record.Name)
	}
	if change.Runtime != "" && a.store.Speaks(store.ToldLevel) { // older managers do not persist Told, so the event would repeat
		decision.Told = string(change.Runtime)
		decision.Events = []swarm.Event{{
			Kind: "stack", Stack: record.Name, Revision: status.Target(record).Revision, Text: status.HostNames(stackView.Nodes).Replace(change.Text),
		}}
	}
	if !change.AskAt.IsZero() && (requeueAt.IsZero() || change.AskAt.Before(requeueAt)) {
		requeueAt = change.AskAt
	}
	return decision, requeueAt
}

// statusOf returns a snapshot with what is needed to judge the replicas of one stack.
func (a *advancer) statusOf(ctx context.Context, stackView reconciler.View, now time.Time) status.Snapshot {
	record := stackView.Record
	snapshot := status.Snapshot{
		Now: now, Stacks: []swarm.StackRecord{record}, Nodes: stackView.Nodes,
		Tasks: map[swarm.StackName][]swarm.Task{record.Name: stackView.Tasks},
		Content: func(digest swarm.Digest) (*swarm.Stack, bool) {
			stack, err := a.content(ctx, digest)
			return stack, err == nil && stack != nil
		},
	}
	if slices.ContainsFunc(stackView.Tasks, func(t swarm.Task) bool { return t.Excused != "" }) {
		snapshot.Volumes = a.store.View().Volumes() // to recognize a stop for a backup, restore or move
	}
	return snapshot
}
