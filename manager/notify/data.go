package notify

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/cron"
	"github.com/gitswarm/gitswarm/manager/news"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// dataCheckInterval is the time between data safety checks while nothing changes. A backup becomes
// overdue without any change to the store.
const dataCheckInterval = 10 * time.Second

// Contents loads a rendered stack.
type Contents func(context.Context, swarm.Digest) (*swarm.Stack, error)

// addDataChecks adds the data safety checks to a situation. It returns when to evaluate them again
// even if nothing changes; a zero time means never.
func (n *Notifier) addDataChecks(ctx context.Context, view *store.View, contents Contents, to *news.Situation) time.Time {
	if contents == nil || !n.Store.Speaks(swarm.RecoveryLevel) {
		return time.Time{}
	}
	cluster, _ := view.Cluster()
	snap := status.Snapshot{
		SupersededBy: cluster.SupersededBy,
		Now:          to.Now, Stacks: to.Stacks, Nodes: to.Nodes, NextRun: cron.NextBehind(n.Store.Behind()),
		Volumes: view.Volumes(), VolumeNames: view.VolumeNames(), Backups: view.Backups(), Restores: view.Restores(),
		BackupTargets: view.BackupTargets(), StateBackups: view.StateBackups(), Images: view.ClusterImages(),
		Content: func(digest swarm.Digest) (*swarm.Stack, bool) {
			stack, err := contents(ctx, digest)
			to.DataIncomplete = to.DataIncomplete || err != nil
			return stack, err == nil
		},
	}
	if n.Keyspaces != nil {
		snap.Keyspaces = n.Keyspaces()
	}
	if to.Data = snap.DataChecks(); len(to.Data) == 0 && !to.DataIncomplete {
		return time.Time{}
	}
	return to.Now.Add(dataCheckInterval)
}
