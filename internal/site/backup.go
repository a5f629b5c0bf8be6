package site

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	minBackupGap  = 30 * time.Second // between attempts that changes or failures cause
	maxRetryDelay = 5 * time.Minute
	backupTimeout = 30 * time.Minute
	// maxLocked ends pruning after this many locked objects. It goes oldest first, so the remaining
	// ones are almost certainly locked too, and each check is a request.
	maxLocked = 10
)

// startDueBackups starts a backup to each writable target that needs one.
func (t *term) startDueBackups(ctx context.Context) {
	view, now := t.Store.View(), t.Store.Now()
	for _, target := range view.BackupTargets() {
		if target.ReadOnly || !due(target, view.StateBackup(target.Name), t.currentDigest(view, now), now) {
			continue
		}
		t.jobs.Start(ctx, target.Name, func(ctx context.Context) error {
			if !due(target, t.Store.View().StateBackup(target.Name), digestOf(t.Store.View()), t.Store.Now()) {
				return nil // a backup ended after the view was taken, or the digest was outdated
			}
			return t.backUp(ctx, target.Name)
		})
	}
}

// due reports whether to back up the state to a target now.
func due(target swarm.BackupTarget, last swarm.StateBackup, digest swarm.Digest, now time.Time) bool {
	interval, since := cmp.Or(target.StateInterval, swarm.DefaultStateInterval), now.Sub(last.Attempted)
	switch {
	case last.Attempted.IsZero():
		return true
	case last.Problem != "": // the delay grows with the outage
		outage := last.Attempted.Sub(cmp.Or(last.Taken, target.Created))
		return since >= min(max(outage/50, minBackupGap), maxRetryDelay, interval)
	case last.Covers != digest:
		return since >= min(minBackupGap, interval)
	}
	return since >= interval
}

// digestInterval limits the cost of digestOf, which grows with the number of stacks.
const digestInterval = 5 * time.Second

// currentDigest returns a recent result of digestOf.
func (t *term) currentDigest(view *store.View, now time.Time) swarm.Digest {
	if view.Index() != t.digestedIndex && now.Sub(t.digested) >= digestInterval {
		t.digest, t.digested, t.digestedIndex = digestOf(view), now, view.Index()
	}
	return t.digest
}

// digestOf summarizes what a restore could not get back from anywhere else, or needs in order to
// run without the git server. Tasks, previews and volume backups are left out: they change all the
// time, and the bucket has its own catalog of the backups.
func digestOf(view *store.View) swarm.Digest {
	cluster, _ := view.Cluster()
	parts := []any{cluster.Version, view.Secrets(), view.AgeKeys(), view.Registries(), view.Tokens(), view.BackupTargets(), view.Receivers()}
	parts = append(parts, view.AllVariables(), view.StateBackup(swarm.NoBackupTarget).KeySaved)
	for _, generated := range view.AllGenerated() {
		if generated.Preview == "" {
			parts = append(parts, generated.Stack, generated.Content)
		}
	}
	for _, source := range view.Sources() {
		parts = append(parts, source.ID, source.URL, source.Branch, source.Path, source.Credential, source.Approved, source.Suspended)
	}
	previews := make(map[swarm.StackName]bool)
	for stack := range view.EachStack() {
		if previews[stack.Name] = stack.Preview != nil; stack.Preview == nil {
			parts = append(parts, stack.Name, stack.Accepted.Content, stack.Healthy.Content, stack.Scale, stack.Suspended)
			if stack.IsStopped() {
				parts = append(parts, "stopped")
			}
		}
	}
	for _, image := range view.ClusterImages() {
		if image.Pushed {
			parts = append(parts, image.Manifest, image.Tags)
		}
	}
	for _, certificate := range view.Certificates() {
		parts = append(parts, certificate.Content)
	}
	for _, volume := range view.Volumes() {
		if volume.Current() && !previews[swarm.ServiceID(volume.ID).Stack()] {
			parts = append(parts, volume.ID, volume.Node, volume.Stamp.UID)
		}
	}
	for _, node := range view.Nodes() {
		parts = append(parts, node.ID, node.Role, node.Labels)
	}
	digest, _ := codec.Digest(parts) // all of these were decoded from the log
	return digest
}

// BackUp backs up the state to a target now, and returns the target's updated record.
func (c *Controller) BackUp(ctx context.Context, target string) (swarm.StateBackup, error) {
	t, err := c.awaitTerm(ctx)
	if err != nil {
		return swarm.StateBackup{}, err
	}
	ctx, stop := c.Store.WhileLeader(ctx)
	defer stop()
	for !t.jobs.TryLock(target) { // a running backup may have missed the caller's last change
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return swarm.StateBackup{}, context.Cause(ctx)
		}
	}
	defer t.jobs.Unlock(target)
	if err := t.backUp(ctx, target); err != nil {
		return swarm.StateBackup{}, fmt.Errorf("back up the cluster's state to %s: %w", target, err)
	}
	return c.Store.View().StateBackup(target), nil
}

// awaitTerm returns the current term. It waits for a new leader to call Lead.
func (c *Controller) awaitTerm(ctx context.Context) (*term, error) {
	leading, stop := c.Store.WhileLeader(ctx)
	defer stop()
	for {
		if t := c.term.Load(); t != nil {
			return t, nil
		}
		if sleep.For(leading, 50*time.Millisecond) != nil {
			return nil, context.Cause(leading)
		}
	}
}

// backUp uploads the state, records the result and deletes expired backups.
func (t *term) backUp(ctx context.Context, name string) error {
	limited, cancel := context.WithTimeoutCause(ctx, backupTimeout, fmt.Errorf("timed out after %s", backupTimeout))
	defer cancel()
	digest := digestOf(t.Store.View()) // before the export, so that no later change counts as covered
	var state State
	var imagesErr error
	target, err := t.Open(limited, name)
	if err == nil {
		defer target.Close()
		state, imagesErr, err = t.uploadWithImages(limited, name, target)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	recordErr := t.update(ctx, name, func(record *swarm.StateBackup) {
		if record.Attempted, record.Problem = t.Store.Now(), ""; err != nil {
			record.Problem = err.Error()
			return
		}
		record.Taken, record.Object, record.Size, record.Covers = state.Taken, state.key(), state.Size, digest
		if imagesErr != nil {
			record.Problem = "the state was saved, but not all images: " + imagesErr.Error()
		}
	})
	if err != nil || recordErr != nil {
		return cmp.Or(err, recordErr)
	}
	if err = prune(limited, target, state); err == nil && imagesErr == nil {
		err = t.pruneImagesIfDue(limited, name, target)
	}
	if err != nil && ctx.Err() == nil {
		t.Log.Warn("failed to delete old backups of the cluster's state; will retry", "target", name, "err", err)
	}
	return imagesErr
}

// upload stores the state under a name that sorts after that of the previous backup. It uses the
// cluster's time, which never goes back.
func (t *term) upload(ctx context.Context, target *offsite.Target, previous time.Time) (state State, err error) {
	if err := sleep.For(ctx, min(previous.Add(time.Second).Sub(t.Store.Now()), time.Second)); err != nil {
		return state, err
	}
	now := t.Store.Now()
	state = State{Taken: now.Truncate(time.Second), Cluster: t.Store.View().ClusterID()}
	state.Size, err = target.Put(ctx, state.key(), offsite.PutOptions{Raw: true}, func(to io.Writer) error {
		return t.export(ctx, to, target.Identity(), now)
	})
	return state, err
}

func (t *term) export(ctx context.Context, to io.Writer, key string, now time.Time) error {
	missing, err := t.Export(ctx, to, key, now)
	if missing > 0 {
		t.Log.Warn("the backup of the cluster's state lacks blobs that no reachable manager has", "blobs", missing)
	}
	return err
}

// prune deletes expired backups, except those under an object lock.
func prune(ctx context.Context, target *offsite.Target, newest State) error {
	states, err := List(ctx, target)
	if err != nil {
		return err
	}
	locked := 0
	for _, state := range slices.Backward(expired(states, newest)) {
		err := target.Delete(ctx, state.key())
		if _, ok := errors.AsType[*offsite.LockedError](err); ok {
			locked++
		} else if err != nil {
			return err
		}
		if locked == maxLocked {
			break
		}
	}
	return target.AbortUploads(ctx, stateDir, func(_ string, began time.Time) bool { return time.Since(began) > 2*backupTimeout })
}
