package notify

import (
	"context"
	"errors"

	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/manager/news"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// cronAlertLevel is the first data level (version of the stored cluster state) that supports
// notifications about cron jobs.
const cronAlertLevel = 15

// Contents loads a rendered stack.
type Contents func(context.Context, swarm.Digest) (*swarm.Stack, error)

var errNoContents = errors.New("the notifier cannot load stacks")

// situation derives the cluster's problems. It leaves out the alerts that some managers could not store.
func (n *Notifier) situation(ctx context.Context, contents Contents) news.Situation {
	snap := n.snapshot(ctx, contents)
	snap.Now = n.Store.Now()
	situation := news.SituationOf(snap)
	situation.Coded = n.Store.Speaks(swarm.ConditionsLevel)
	if snap.Changes != nil && n.Store.Speaks(swarm.ChangeLevel) {
		situation.Changes = snap.Changes.RecentChanges()
	}
	if contents == nil || !n.Store.Speaks(swarm.RecoveryLevel) {
		situation.Data, situation.DataIncomplete = nil, false
	}
	if !n.Store.Speaks(cronAlertLevel) {
		situation.CronJobs = nil
	}
	return situation
}

func (n *Notifier) snapshot(ctx context.Context, contents Contents) status.Snapshot {
	if n.Snapshot != nil {
		return n.Snapshot(ctx)
	}
	view := n.Store.View()
	snap := status.Read(view, n.Store.Now(), func(digest swarm.Digest) (*swarm.Stack, error) {
		if contents == nil {
			return nil, errNoContents
		}
		return contents(ctx, digest)
	})
	snap.Changes = view
	snap.NextRun, snap.Receivers = cron.NextBehind(n.Store.Behind()), n.Failing()
	if n.Keyspaces != nil {
		snap.Keyspaces = n.Keyspaces()
	}
	return snap
}
