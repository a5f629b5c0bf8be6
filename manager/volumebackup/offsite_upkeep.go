package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/manager/internal/backuptarget"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	catalogInterval = time.Hour      // between comparisons of the records with a target's contents
	pruneInterval   = 24 * time.Hour // minimum time between prunes of a restic repository
)

// reconcileOffsite starts the upkeep of backup targets and stored files that is due. It does not block.
func (t *term) reconcileOffsite(ctx context.Context) {
	t.startEncryption(ctx)
	t.reconcileWindows(ctx)
	for _, target := range t.Store.View().BackupTargets() {
		name := target.Name
		t.upkeep(ctx, fmt.Sprintf("read the catalog of target %s (added %s)", name, target.Created.Format(time.RFC3339)), catalogInterval, func(ctx context.Context) error {
			_, err := t.backupTargets().Import(ctx, name)
			if errors.Is(err, backuptarget.ErrUnreadable) {
				t.Log.Warn("skipped unreadable backups", "target", name, "err", err)
				return nil
			}
			return err
		})
		if target.ReadOnly {
			continue
		}
		t.upkeep(ctx, "upload to target "+name, 0, func(ctx context.Context) error { return t.uploadPending(ctx, name) })
		t.upkeep(ctx, "copy to target "+name, 0, func(ctx context.Context) error { return t.copyMissing(ctx, name) })
		t.upkeep(ctx, "clean up target "+name, catalogInterval, func(ctx context.Context) error { return t.cleanUpTarget(ctx, name) })
		t.upkeep(ctx, windowCleanupKey(name), catalogInterval, func(ctx context.Context) error { return t.cleanUpWindows(ctx, name) })
	}
	for _, id := range t.offsite.prunable() {
		t.upkeep(ctx, fmt.Sprintf("prune %s on target %s", id.volume, id.target), pruneInterval, func(ctx context.Context) error {
			return t.offsite.exclusively(ctx, id, func(ctx context.Context) error { return t.pruneRepository(ctx, id) })
		})
	}
}

// upkeep runs work in the background, at most once per interval, and retries it with backoff.
func (t *term) upkeep(ctx context.Context, key string, interval time.Duration, work func(context.Context) error) {
	if !t.offsite.due(key, time.Now()) {
		return
	}
	t.jobs.Start(ctx, key, func(ctx context.Context) error {
		err := work(ctx)
		t.offsite.finished(key, time.Now(), interval, err)
		return err
	})
}

// awaitsUpload reports whether a backup belongs on a target but is only on a node. The target ""
// matches the backups that were made without one.
func awaitsUpload(backup swarm.Backup, target string) bool {
	return backup.Good() && backup.Offsite.Target == target && !backup.Offsite.Stored() && backup.Node != ""
}

// uploadPending uploads the backups that were stored on nodes during an outage, and those
// that the target is missing, newest first.
func (t *term) uploadPending(ctx context.Context, target string) error {
	view := t.Store.View()
	pending := slices.DeleteFunc(view.Backups(), func(b swarm.Backup) bool { return !awaitsUpload(b, target) })
	pending = append(pending, t.missingFrom(ctx, view, target)...)
	pending = slices.DeleteFunc(pending, func(b swarm.Backup) bool { return b.Offsite.Stored() || !nodeReady(view, b.Node) })
	if len(pending) == 0 {
		return nil
	}
	slices.SortStableFunc(pending, func(a, b swarm.Backup) int { return b.Began.Compare(a.Began) })
	client, err := t.openForWriting(ctx, target)
	if err != nil {
		return err
	}
	defer client.Close()
	var errs []error
	for _, backup := range pending {
		if err := t.uploadStored(ctx, client, target, backup); err != nil { // another node may still be readable
			errs = append(errs, fmt.Errorf("upload backup %s of volume %s: %w", backup.ID, backup.Volume.Shown(), err))
		}
	}
	return errors.Join(errs...)
}

// uploadStored uploads a backup that a node stores, and records the outcome. It passes through the leader,
// because the node cannot decrypt it. The node keeps its copy until the backup expires.
func (t *term) uploadStored(ctx context.Context, client *offsite.Target, target string, backup swarm.Backup) error {
	recorded := backup.Offsite.Target
	backup.Offsite.Target = target
	stillPending := func() bool {
		return slices.ContainsFunc(t.Store.View().BackupsOf(backup.Volume), func(b swarm.Backup) bool {
			return b.ID == backup.ID && awaitsUpload(b, recorded)
		})
	}
	if !stillPending() {
		return nil
	}
	next := withObject(backup, false)
	options := offsite.PutOptions{Compress: !backup.Files, SizeHint: backup.Size}
	stored, err := client.Put(ctx, next.Offsite.Object, options, func(to io.Writer) error { return t.readFile(ctx, backup, to) })
	if err == nil {
		next.Offsite.Size, next.Offsite.Uploaded = stored, t.Store.Now()
		err = client.PutManifest(ctx, next)
	}
	if err != nil {
		if ctx.Err() == nil && stillPending() && backup.Offsite.Problem != err.Error() {
			backup.Offsite.Problem = err.Error()
			return errors.Join(err, t.amendOffsite(ctx, backup))
		}
		return err
	}
	if err = t.amendOffsite(ctx, next); errors.Is(err, store.ErrNotFound) { // it expired during the upload
		return t.deleteObjects(ctx, next)
	}
	return err
}

// cleanUpTarget deletes what killed uploads, locked probes and hidden deletions have left on a target.
func (t *term) cleanUpTarget(ctx context.Context, name string) error {
	client, err := t.openForWriting(ctx, name)
	if err != nil {
		return err
	}
	defer client.Close()
	// A backup is recorded before its upload begins, so an upload is dead unless its backup has yet to get here.
	err = client.AbortUploads(ctx, offsite.VolumesDir, func(key string, began time.Time) bool {
		return !uploadsBase(t.Store.View(), key, time.Since(began)) && !slices.ContainsFunc(t.Store.View().Backups(), func(b swarm.Backup) bool {
			return (b.Ended.IsZero() || b.Good() && !copies.OnTarget(b, name)) && keyOn(name, b) == key
		})
	})
	return errors.Join(err, client.DeleteProbes(ctx), client.Purge(ctx))
}

// pruneRepository frees the space of a repository's deleted snapshots, and deletes the snapshots of
// failed backups.
func (t *term) pruneRepository(ctx context.Context, id repositoryID) error {
	view := t.Store.View()
	if target, ok := view.BackupTarget(id.target); !ok || target.ReadOnly {
		return nil
	}
	if _, running := Running(view.BackupsOf(id.volume)); running {
		return errors.New("a backup of the volume is running")
	}
	node := repositoryNode(view, id.volume)
	if node == "" {
		return errNoRepositoryNode
	}
	client, err := t.openForWriting(ctx, id.target)
	if err != nil {
		return err
	}
	defer client.Close()
	contents, err := client.Contents(ctx, id.volume)
	if err != nil {
		return err
	}
	request := swarm.OffsiteRequest{Task: swarm.PruneSnapshots, Backup: withObject(swarm.Backup{Volume: id.volume, Files: true}, true), Keep: contents.IDs}
	for _, backup := range view.BackupsOf(id.volume) {
		if backup.Offsite.Snapshot != "" {
			request.Keep = append(request.Keep, backup.ID)
		}
	}
	_, err = t.callOffsite(ctx, client, node, request, nil)
	return err
}
