package site

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/backupkey"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A cluster without a writable target backs up its state to workers instead. Managers have the state anyway.

const stateCopies = 2

// startNodeBackup starts a backup of the state to workers, if one is due.
func (t *term) startNodeBackup(ctx context.Context) {
	view, now := t.Store.View(), t.Store.Now()
	if now.Sub(t.checkedNodes) < digestInterval || now.Sub(t.began) < minBackupGap { // workers first have to find the leader
		return
	}
	t.checkedNodes = now
	cluster, _ := view.Cluster()
	key, hasKey := backupkey.Of(cluster)
	hasTarget := slices.ContainsFunc(view.BackupTargets(), func(target swarm.BackupTarget) bool { return !target.ReadOnly })
	if !hasKey || hasTarget || cluster.Rehearsal || !t.Store.Speaks(swarm.DefaultsLevel) {
		return
	}
	last := view.StateBackup(swarm.NoBackupTarget)
	if len(stateNodes(view.Nodes(), last.Nodes)) == 0 || !due(swarm.BackupTarget{}, last, t.currentDigest(view, now), now) {
		return
	}
	t.jobs.Start(ctx, swarm.NoBackupTarget, func(ctx context.Context) error {
		if view := t.Store.View(); !view.StateBackup(swarm.NoBackupTarget).Attempted.Equal(last.Attempted) {
			return nil // a backup ended meanwhile
		}
		return t.backUpToNodes(ctx, key)
	})
}

// stateNodes returns the workers that can store the state, first those that have its previous backup.
func stateNodes(nodes []swarm.Node, previous []swarm.NodeID) (ids []swarm.NodeID) {
	for _, node := range nodes {
		switch {
		case node.Role == swarm.RoleManager || node.State != swarm.NodeReady:
		case slices.Contains(previous, node.ID):
			ids = slices.Insert(ids, 0, node.ID)
		default:
			ids = append(ids, node.ID)
		}
	}
	return ids
}

// stateFile names the backup on a node. A restored cluster has a new epoch, so its older state does not replace
// the original's.
func stateFile(view *store.View) string {
	if cluster, _ := view.Cluster(); cluster.Epoch != "" {
		return view.ClusterID() + "-" + string(cluster.Epoch) + ".gsb"
	}
	return view.ClusterID() + ".gsb"
}

// backUpToNodes replaces the backup on a few workers, and records the result.
func (t *term) backUpToNodes(ctx context.Context, key backupkey.Key) error {
	limited, cancel := context.WithTimeoutCause(ctx, backupTimeout, fmt.Errorf("timed out after %s", backupTimeout))
	defer cancel()
	view, now := t.Store.View(), t.Store.Now()
	digest, file := digestOf(view), swarm.Backup{Volume: backupkey.States, ID: stateFile(view)}
	var stored []swarm.NodeID
	var size int64
	var failed error
	candidates := stateNodes(view.Nodes(), view.StateBackup(swarm.NoBackupTarget).Nodes)
	for _, file.Node = range candidates[:min(len(candidates), 2*stateCopies)] {
		if n, err := t.storeState(limited, file, key, now); err != nil {
			failed = err
		} else if size, stored = n, append(stored, file.Node); len(stored) == stateCopies {
			break
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	slices.Sort(stored)
	return errors.Join(failed, t.update(ctx, swarm.NoBackupTarget, func(record *swarm.StateBackup) {
		if record.Attempted, record.Problem = t.Store.Now(), ""; len(stored) == 0 {
			record.Problem = cmp.Or(failed, errors.New("no worker is ready")).Error()
			return
		}
		record.Taken, record.Object, record.Size, record.Covers, record.Nodes = now, file.ID, size, digest, stored
	}))
}

func (t *term) storeState(ctx context.Context, file swarm.Backup, key backupkey.Key, now time.Time) (int64, error) {
	content, output := io.Pipe()
	exported := make(chan struct{})
	go func() {
		defer close(exported)
		output.CloseWithError(t.export(ctx, output, key.Secret(), now))
	}()
	size, _, err := t.KeepBackup(ctx, file, content)
	content.Close()
	<-exported
	return size, err
}

// RecordExport records that an operator has written the state to a file. That works without a leader, and
// then goes unrecorded.
func (c *Controller) RecordExport(ctx context.Context) {
	if !c.Store.Speaks(swarm.DefaultsLevel) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := c.update(ctx, swarm.NoBackupTarget, func(record *swarm.StateBackup) { record.Exported = c.Store.Now() }); err != nil {
		c.Log.Warn("failed to record the backup of the cluster's state", "err", err)
	}
}
