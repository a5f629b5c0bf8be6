package backuptarget

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Claim verifies that a target is reachable and that this cluster may write to it.
func (t Targets) Claim(ctx context.Context, name string) error {
	client, err := t.OpenForWriting(ctx, name)
	if err == nil {
		client.Close()
	}
	return err
}

// claim claims a location for the cluster's epoch. If a later epoch has it, claim records that the
// cluster is superseded, which makes all of its targets read-only.
func (t Targets) claim(ctx context.Context, client *offsite.Target) error {
	view := t.Store.View()
	cluster, _ := view.Cluster()
	err := client.Claim(ctx, view.ClusterID(), cluster.Epoch)
	if superseded, ok := errors.AsType[*offsite.SupersededError](err); ok && t.Store.Speaks(swarm.EpochLevel) {
		cluster.SupersededBy = superseded.By
		_, _ = t.Store.Propose(ctx, store.Command{PutCluster: &cluster}) // the next claim tries again
	}
	return err
}

// takeOver makes a location this cluster's. If the cluster was restored elsewhere, it begins an
// epoch that supersedes the restored one.
func (t Targets) takeOver(ctx context.Context, client *offsite.Target) error {
	marker, _ := client.Marker(ctx) // verify has reported its errors
	cluster, _ := t.Store.View().Cluster()
	rival := cluster.SupersededBy
	if marker.Cluster == cluster.ID {
		rival = max(rival, marker.Epoch)
	}
	if rival > cluster.Epoch {
		now := t.Store.Now()
		cluster.Epoch, cluster.SupersededBy = rival.Next(now, strings.ToLower(rand.Text()[:6]), false), ""
		cluster.RestoredFrom = now // so the rival's volumes are not taken for later generations of this cluster's
		if _, err := t.Store.Propose(ctx, store.Command{PutCluster: &cluster}); err != nil {
			return err
		}
	}
	return client.TakeOver(ctx, t.Store.View().ClusterID(), cluster.Epoch)
}

// checkEpoch refuses a change that would let a rehearsal write to the original's backups.
func (t Targets) checkEpoch(target swarm.BackupTarget) error {
	if cluster, _ := t.Store.View().Cluster(); cluster.Rehearsal && !target.ReadOnly {
		return failure.Conflict("this cluster is a rehearsal, whose backup targets are read-only",
			"to make this site the production cluster, run `gitswarm leave --force` and restore without --rehearsal")
	}
	return nil
}
