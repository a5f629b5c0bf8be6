package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/archive"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file deletes windows and their oldest parts. The manifests go first, then the record, and then the data,
// so that an interruption leaves only objects that nothing refers to. The next pass deletes those.

const (
	gapShownFor         = 24 * time.Hour // how long the record of a window that ended with a gap and no data is kept
	concurrentDeletions = 8              // a day's log can be 20,000 objects
)

func windowCleanupKey(target string) string {
	return "clean up the recovery windows on target " + target
}

// windowInUse reports whether a restore, a drill or an open copy is reading a window.
func windowInUse(view *store.View, w continuous.Window) bool {
	return slices.ContainsFunc(view.Restores(), func(r swarm.Restore) bool { return r.Phase < swarm.RestoreDone && r.Staging.Window == w.ID })
}

// dropEmptyWindows drops the records of windows that have ended with nothing to restore.
func (t *term) dropEmptyWindows(ctx context.Context) error {
	for _, w := range t.Store.View().Windows() {
		shown := w.Ending == continuous.Gap && t.Store.Now().Sub(w.Ended) < gapShownFor
		if w.Ending != continuous.Open && len(w.Bases) == 0 && !w.Slot && !shown {
			if _, err := t.propose(ctx, store.Command{DropWindow: &w}); err != nil {
				return err
			}
		}
	}
	return nil
}

// cleanUpWindows applies retention to the windows on a target, and deletes what removed windows have left.
func (t *term) cleanUpWindows(ctx context.Context, name string) error {
	client, err := t.openForWriting(ctx, name)
	if err != nil {
		return err
	}
	defer client.Close()
	volumes, err := client.Volumes(ctx)
	errs := []error{err}
	for _, volume := range volumes {
		windows, err := archive.Windows(ctx, client, volume)
		errs = append(errs, err)
		for _, w := range windows {
			err := t.cleanUpWindow(ctx, client, name, w)
			if _, locked := errors.AsType[*offsite.LockedError](err); err != nil && !locked {
				errs = append(errs, fmt.Errorf("delete from recovery window %s of volume %s: %w", w.ID, volume, err))
			}
		}
	}
	return errors.Join(errs...)
}

func (t *term) cleanUpWindow(ctx context.Context, client *offsite.Target, name string, found continuous.Window) error {
	view := t.Store.View() // after the listing, because a window is recorded before its first object exists
	w, recorded := view.Window(found.Volume, found.ID)
	cutoff := t.windowCutoff(view, found.Volume)
	switch {
	case recorded && w.Target != name, windowInUse(view, found):
		return nil
	case recorded && windowExpired(copiesOf(view, w.Volume), w, cutoff):
		if err := t.dropWindow(ctx, client, w, ""); err != nil {
			return err
		}
	case recorded && (w.Ending == continuous.Open || len(w.Bases) > 0):
		return t.trimWindow(ctx, client, w, cutoff)
	}
	// One that has a manifest is waiting to be imported.
	if _, manifests, err := archive.Bases(ctx, client, found); err != nil || len(manifests) > 0 || windowInUse(t.Store.View(), found) {
		return err
	}
	_, err := deleteBelow(ctx, client, archive.Dir(found), "")
	return err
}

// windowCutoff returns the earliest moment to which a volume must stay restorable. Without a policy, nothing
// expires, as for the backups of a removed stack.
func (t *term) windowCutoff(view *store.View, volume swarm.VolumeID) time.Time {
	s, ok := t.windowPolicy(volume)
	if !ok {
		return time.Time{}
	}
	if record, _ := view.Stack(s.service.Stack()); record.IsStopped() {
		return record.Stop.At.Add(-s.policy.Continuous)
	}
	return t.Store.Now().Add(-s.policy.Continuous)
}

// windowExpired reports whether a window ended before the cutoff, and is not the last usable one of its data.
func windowExpired(list copies.List, w continuous.Window, cutoff time.Time) bool {
	same := list.OfKind(copies.Window).Where(func(c copies.Copy) bool { return c.Stamp.UID == w.Stamp.UID })
	last, _ := slices.Concat(same.Usable(), same).Newest()
	return w.Ending != continuous.Open && w.Ended.Before(cutoff) && w.Uploaded.Time.Before(cutoff) && w.ID != last.ID
}

// trimWindow deletes what precedes the newest base backup from which the cutoff can be restored.
func (t *term) trimWindow(ctx context.Context, client *offsite.Target, w continuous.Window, cutoff time.Time) error {
	if cutoff.After(w.Uploaded.Time) {
		cutoff = w.Uploaded.Time
	}
	needed, found := w.BaseFor(cutoff)
	if !found {
		return nil
	}
	first, err := deleteUnlockedManifests(ctx, client, w, needed)
	if err != nil || windowInUse(t.Store.View(), w) {
		return err
	}
	err = t.backupTargets().UpdateWindow(ctx, w, func(w *continuous.Window) {
		w.Bases = slices.DeleteFunc(w.Bases, func(b continuous.Base) bool { return b.ID < first.ID })
	})
	if err != nil || windowInUse(t.Store.View(), w) {
		return err
	}
	bases, baseErr := deleteBelow(ctx, client, archive.Dir(w)+"base/", first.ID)
	log, logErr := deleteBelow(ctx, client, archive.LogDir(w), w.Server.Segment(first.Start))
	err = t.backupTargets().UpdateWindow(ctx, w, func(w *continuous.Window) { w.Size = max(w.Size-bases-log, 0) })
	return errors.Join(baseErr, logErr, err)
}

// deleteUnlockedManifests takes the base backups before a needed one out of the catalog, and returns the oldest that
// remains. It goes one by one, because under a lock that outlasts the period, the newer ones are always locked.
func deleteUnlockedManifests(ctx context.Context, client *offsite.Target, w continuous.Window, needed continuous.Base) (continuous.Base, error) {
	first := w.Bases[0]
	for _, base := range w.Bases[:slices.Index(w.Bases, needed)+1] {
		err := deleteManifests(ctx, client, w, base.ID)
		if _, locked := errors.AsType[*offsite.LockedError](err); locked {
			break
		} else if err != nil {
			return first, err
		}
		first = base
	}
	return first, nil
}

// deleteManifests takes a window's base backups out of the catalog: those before an ID, or all if it is empty.
func deleteManifests(ctx context.Context, client *offsite.Target, w continuous.Window, before string) error {
	_, ids, err := archive.Bases(ctx, client, w)
	if err != nil {
		return err
	}
	var keys []string
	for _, id := range ids {
		if before == "" || id < before {
			keys = append(keys, archive.ManifestKey(w, id))
		}
	}
	return client.Delete(ctx, keys...)
}

// deleteBelow deletes the entries of a directory whose names sort before a limit, or all if it is empty, with
// their contents. It returns their size.
func deleteBelow(ctx context.Context, client *offsite.Target, dir, limit string) (size int64, err error) {
	objects, err := client.List(ctx, dir)
	group, deleting := errgroup.WithContext(ctx)
	group.SetLimit(concurrentDeletions)
	var own int64
	for _, object := range objects {
		if err != nil || deleting.Err() != nil || limit != "" && object.Key >= dir+limit {
			break
		}
		if strings.HasSuffix(object.Key, "/") {
			var below int64
			below, err = deleteBelow(ctx, client, object.Key, "")
			size += below
			continue
		}
		own += object.Size
		group.Go(func() error { return client.Delete(deleting, object.Key) })
	}
	if err := group.Wait(); err != nil {
		return size, err
	}
	return size + own, err
}

func (m *Controller) dropWindow(ctx context.Context, client *offsite.Target, w continuous.Window, by string) error {
	if err := deleteManifests(ctx, client, w, ""); err != nil {
		return err
	}
	if _, err := m.propose(ctx, store.Command{By: by, DropWindow: &w}); err != nil {
		return err
	}
	return deleteManifests(ctx, client, w, "") // a base backup may have ended in between
}

// removeWindow deletes a window at a user's request. Its data goes in the background. If it is the open one,
// another begins.
func (m *Controller) removeWindow(ctx context.Context, w continuous.Window, by string) error {
	switch {
	case w.Target == "":
		return errors.New("it has no data yet; to end continuous backups, set continuous: false in x-gitswarm.backup")
	case windowInUse(m.Store.View(), w):
		return errors.New("in use; wait for the restore or drill to finish")
	}
	client, err := m.openForWriting(ctx, w.Target)
	if err != nil {
		return err
	}
	defer client.Close()
	defer m.offsite.finished(windowCleanupKey(w.Target), time.Now(), 0, nil) // makes it due
	return m.dropWindow(ctx, client, w, by)
}

// uploadsBase reports whether an unfinished upload may be a base backup that is still running.
func uploadsBase(view *store.View, key string, age time.Duration) bool {
	return age < 2*backupTimeout && slices.ContainsFunc(view.Windows(), func(w continuous.Window) bool {
		return w.Ending == continuous.Open && strings.HasPrefix(key, archive.Dir(w))
	})
}
