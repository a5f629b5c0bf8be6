package daemon

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/site"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/backup"
	"github.com/gitswarm/gitswarm/manager/cluster"
	"github.com/gitswarm/gitswarm/manager/restore"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// forceNew makes this manager the only one of its cluster. The others' loss
// must be for good: see docs/guides/disaster-recovery.md.
func (d *daemon) forceNew(ctx context.Context) (api.Begun, error) {
	now, _ := d.membership()
	if !now.manages() {
		return api.Begun{}, api.Conflict("only a running manager has the cluster state to recover from", "gitswarm init without --force-new-cluster creates an empty cluster")
	}
	if d.isRemoved(ctx) {
		return api.Begun{}, api.Conflict("this node was removed from its cluster: forcing a new one would run the same stacks twice",
			"use another manager, and run `gitswarm leave` on this host")
	}
	if err := d.quorumLost(ctx); err != nil {
		return api.Begun{}, err
	}
	stopped := now
	stopped.paused = true
	d.become(stopped)
	err := d.awaitNoManager(ctx)
	if err == nil {
		err = store.Recover(store.Config{Dir: d.config.raftDir(), Node: now.node(), Address: now.place.Advertise, Keyring: now.keyring, Log: d.config.Log}, time.Now())
	}
	d.become(now)
	if err != nil {
		return api.Begun{}, fmt.Errorf("force a new cluster from this manager: %w", err)
	}
	return d.begun(ctx, false)
}

// quorumPatience is how long the managers have to show that they agree on a
// leader: more than an election takes.
const quorumPatience = 5 * time.Second

// quorumLost refuses to go on with one manager while it hears of a leader whom
// a majority follows: there would be two clusters, and both would run every
// stack.
func (d *daemon) quorumLost(ctx context.Context) error {
	starting, cancel := context.WithTimeout(ctx, enterPatience)
	defer cancel()
	m, err := d.awaitManager(starting)
	if err != nil {
		return err
	}
	others := func(member store.Member) bool { return member.Voter && member.Node != m.now.node() }
	if !slices.ContainsFunc(m.Store.Members(), others) {
		return nil
	}
	asking, stop := context.WithTimeout(ctx, quorumPatience)
	defer stop()
	if _, err := m.Store.Agreed(asking); err != nil {
		return ctx.Err()
	}
	return api.Conflict("the managers still have a quorum: forcing a new cluster would create a second one that runs the same stacks",
		"to remove a lost manager, run gitswarm node demote and gitswarm node rm on any of the others")
}

// Restore begins a cluster again from a backup.
func (d *daemon) Restore(ctx context.Context, r api.Restoring, _ string) (api.Begun, error) {
	return d.restoreWith(ctx, r.Addresses, func(to restore.Place) (restore.Restored, error) {
		key, err := backup.ParseKey(r.Key)
		if err != nil {
			return restore.Restored{}, err
		}
		if r.Rehearsal {
			return site.RehearseFile(ctx, r.Backup, key, to, cluster.Bootstrap)
		}
		return restore.Backup(ctx, r.Backup, key, to)
	})
}

// RestoreSite restores a cluster from a backup target. Its leader then restores the volumes.
func (d *daemon) RestoreSite(ctx context.Context, r api.SiteRestoring) (api.SiteRestored, error) {
	target, err := openBucket(r.Source)
	if err != nil {
		return api.SiteRestored{}, err
	}
	defer target.Close()
	var result site.Result
	begun, err := d.restoreWith(ctx, r.Addresses, func(to restore.Place) (_ restore.Restored, err error) {
		if err := runtime.Check(ctx, d.config.containers()); err != nil {
			return restore.Restored{}, err
		}
		result, err = site.Restore(ctx, site.Request{
			Target: target, Place: to, State: r.State, Rehearsal: r.Rehearsal, WaitForNodes: r.WaitForNodes, Bootstrap: cluster.Bootstrap,
		})
		return result.Restored, err
	})
	if err != nil {
		return api.SiteRestored{}, err
	}
	return api.SiteRestored{
		Beginner: api.Beginner{Cluster: begun.Cluster, Node: string(begun.Node), Address: begun.Address},
		State:    bucketState(result.From), Notes: result.Notes, Autolock: result.State.UnlockKey != nil, MissingBlobs: len(result.Missing),
	}, nil
}

// BucketStates lists the state backups on a backup target, newest first.
func (d *daemon) BucketStates(ctx context.Context, source api.BucketSource) ([]api.BucketState, error) {
	target, err := openBucket(source)
	if err != nil {
		return nil, err
	}
	defer target.Close()
	states, err := site.List(ctx, target)
	all := []api.BucketState{}
	for _, state := range states {
		all = append(all, bucketState(state))
	}
	return all, err
}

func bucketState(s site.State) api.BucketState {
	return api.BucketState{ID: s.ID(), Taken: s.Taken, Cluster: s.Cluster, Size: s.Size}
}

func openBucket(source api.BucketSource) (*offsite.Target, error) {
	bucket, err := offsite.ParseURL(source.URL)
	if err != nil {
		return nil, err
	}
	bucket.Endpoint, bucket.Region = source.Endpoint, source.Region
	if source.CA != "" {
		bucket.Authority = []byte(source.CA)
	}
	return offsite.Open(offsite.Config{
		Access: swarm.BucketAccess{Bucket: bucket, AccessKey: source.AccessKey, SecretKey: source.SecretKey}, Identity: source.Key,
	})
}

// restoreWith makes this node the only manager of the cluster that write puts on its disk.
func (d *daemon) restoreWith(ctx context.Context, at api.Addresses, write func(restore.Place) (restore.Restored, error)) (api.Begun, error) {
	d.turn.Lock()
	defer d.turn.Unlock()
	if err := d.requireNoCluster(); err != nil {
		return api.Begun{}, err
	}
	now, err := d.restore(at, write)
	if err != nil {
		return api.Begun{}, fmt.Errorf("restore cluster: %w", err)
	}
	d.become(now)
	return d.begun(ctx, false)
}

func (d *daemon) restore(at api.Addresses, write func(restore.Place) (restore.Restored, error)) (membership, error) {
	place, err := d.placed(at, "")
	if err != nil {
		return membership{}, err
	}
	node, err := d.config.nodeID()
	if err != nil {
		return membership{}, err
	}
	restored, err := write(restore.Place{Dir: d.config.DataDir, Node: node, Address: place.Advertise, Now: time.Now()})
	if err != nil {
		return membership{}, err
	}
	keyring, err := seal.Open(d.config.keysFile(), restored.State.UnlockKey)
	if err != nil {
		return membership{}, err
	}
	return d.enlist(place, keyring, restored.State, node)
}
