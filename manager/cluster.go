package manager

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/admission"
	"github.com/gitswarm/gitswarm/manager/backup"
	"github.com/gitswarm/gitswarm/manager/cluster"
	"github.com/gitswarm/gitswarm/manager/members"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Found is the former name of cluster.Found.
//
// Deprecated: use cluster.Found.
func Found(id string, settings swarm.ClusterSettings, secretName []byte, now time.Time) (swarm.Cluster, error) {
	return cluster.Bootstrap(id, settings, secretName, now)
}

// CheckSettings is the former name of cluster.CheckSettings.
//
// Deprecated: use cluster.CheckSettings.
func CheckSettings(s swarm.ClusterSettings) error { return cluster.CheckSettings(s) }

// clusterID is what the cluster is called if its log does not say yet.
func (l *leader) clusterID() string {
	if l.config.Founding != nil {
		return l.config.Founding.ID
	}
	return cluster.NewID()
}

// foundCluster writes the cluster into a log that does not know it. This node is
// noted when its agent says hello, as every other.
func (l *leader) foundCluster(ctx context.Context) error {
	if _, known := l.store.View().Cluster(); known || l.config.Founding == nil {
		return nil
	}
	return l.propose(ctx, store.Command{PutCluster: l.config.Founding})
}

// voters gives managers their votes.
func (l *leader) voters() members.Voters {
	return members.Voters{
		Node: l.config.Node, Store: l.store, Log: l.log, CopyBlobs: l.copyBlobsTo, FillBlobs: l.FillBlobs,
		FinishRotation: func(ctx context.Context) error { return cluster.FinishRotation(ctx, l.store) },
	}
}

// Configure changes the cluster's settings. Where it turns autolock on, it returns the key
// that managers are unlocked with from then on.
func (m *Manager) Configure(ctx context.Context, change control.Change, by string) (unlockKey string, err error) {
	change.KeepRevoked = m.store.Speaks(swarm.DefaultsLevel)
	unlockKey, err = m.shared.Configure(ctx, change, by)
	if err == nil && change.Policies != nil {
		err = m.watches.RetryWaiting(ctx) // what rules refused may go on
	}
	if err == nil && change.EncryptTraffic != nil {
		err = m.encryptTraffic(ctx, *change.EncryptTraffic, by)
	}
	if grant := cmp.Or(change.Grant, change.Revoke); err == nil && grant != nil {
		if grant.Shares() {
			return unlockKey, m.reshare(ctx, string(grant.Stack))
		}
		if record, _ := m.store.View().Stack(grant.Stack); record.Source != "" {
			if err = m.watches.Retry(ctx, record.Source); err == nil && change.Grant != nil {
				m.awaitRegrant(ctx, grant.Stack)
			}
		}
	}
	return unlockKey, err
}

// operator is who asked, for the log: a person even where nobody knows whom.
func operator(by string) string { return cmp.Or(by, "an operator") }

// Backup writes the cluster, encrypted with a key, to to, and returns how many blobs are
// missing in it.
func (m *Manager) Backup(ctx context.Context, to io.Writer, key string) (missing int, err error) {
	if missing, err = m.writeBackup(ctx, to, key, m.now(), m.images); err == nil {
		m.site.RecordExport(ctx)
	}
	return missing, err
}

func (m *Manager) writeBackup(ctx context.Context, to io.Writer, key string, now time.Time, images backup.Images) (missing int, err error) {
	parsed, err := backup.ParseKey(key)
	if err != nil {
		return 0, err
	}
	shared, known := m.store.View().Cluster()
	if !known {
		return 0, fmt.Errorf("write backup: %w", admission.ErrNoCluster)
	}
	summary, err := backup.Write(ctx, to, parsed, backup.Content{
		Cluster: shared, State: m.store, Blobs: m.blobs, Naming: shared.SecretName, Images: images,
		Named: func(ctx context.Context) ([]swarm.Digest, error) {
			live, _ := m.liveBlobs(ctx, m.store.View()) // a revision that can't be read is missing
			return slices.Sorted(maps.Keys(live)), ctx.Err()
		},
	}, now)
	return len(summary.Missing), err
}
