package backuptarget

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/archive"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// UpdateWindow applies a change to the current record of a window, and repeats that if another writer came
// first. It writes nothing if nothing changes. The error matches store.ErrNotFound if the record is gone.
func (t Targets) UpdateWindow(ctx context.Context, ref continuous.Window, change func(*continuous.Window)) error {
	for {
		old, exists := t.Store.View().Window(ref.Volume, ref.ID)
		if !exists {
			return fmt.Errorf("recovery window %s: %w", ref.ID, store.ErrNotFound)
		}
		next := old
		next.Bases, next.Skews = slices.Clone(old.Bases), slices.Clone(old.Skews)
		if change(&next); reflect.DeepEqual(next, old) {
			return nil
		}
		if _, err := t.Store.Propose(ctx, store.Command{PutWindow: &next}); !errors.Is(err, store.ErrStale) {
			return err
		}
	}
}

// reconcileWindows makes the records of a volume's windows agree with the target. The records were read before it.
func (c *catalog) reconcileWindows(ctx context.Context, volume swarm.VolumeID, records []continuous.Window, listed bool) (err error) {
	var windows []continuous.Window
	if listed && c.Store.Speaks(continuous.Level) {
		if windows, err = archive.Windows(ctx, c.client, volume); err != nil {
			return err
		}
	}
	for _, record := range records {
		windows = slices.DeleteFunc(windows, func(w continuous.Window) bool { return w.ID == record.ID })
		if record.Target == c.target.Name && !(c.partial && c.settled(record)) {
			windows = append(windows, record)
		}
	}
	for _, w := range windows {
		if err := c.reconcileWindow(ctx, w); err != nil {
			return err
		}
	}
	return nil
}

// settled reports whether this cluster has ended a window so long ago that a complete import has seen its last mark.
func (c *catalog) settled(w continuous.Window) bool {
	cluster, _ := c.Store.View().Cluster()
	own := !c.target.ReadOnly && w.Epoch == cluster.Epoch
	return own && w.Ending != continuous.Open && c.Store.Now().Sub(w.Ended) > 2*time.Hour
}

// reconcileWindow records a window's newest mark, adds the base backups that its record lacks, and removes those
// that the target lacks. They count again if they return. A window without a record has no Version.
func (c *catalog) reconcileWindow(ctx context.Context, w continuous.Window) error {
	archives, manifests, err := archive.Bases(ctx, c.client, w)
	if err != nil {
		return err
	}
	unknown := slices.DeleteFunc(manifests, func(id string) bool { return hasBase(w.Bases, id) || !slices.Contains(archives, id) })
	described, err := c.readBases(ctx, w, unknown)
	if err != nil {
		return err
	}
	if w.Version == 0 {
		return c.addWindow(ctx, described)
	}
	w.Server = cmp.Or(w.Server, described.Server) // a restored state may predate the server's first report
	missing, err := c.missingBases(ctx, w, archives)
	if err == nil {
		w, err = archive.Refresh(ctx, c.client, w)
	}
	if err != nil {
		return err
	}
	err = c.UpdateWindow(ctx, w, func(current *continuous.Window) {
		current.Server, current.Uploaded = cmp.Or(current.Server, w.Server), current.Uploaded.Max(w.Uploaded)
		current.Bases = WithBases(current.Bases, described.Bases...)
		current.Bases = slices.DeleteFunc(current.Bases, func(b continuous.Base) bool { return hasBase(missing, b.ID) })
	})
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	return err
}

// WithBases adds base backups to a window's, unless it has them already.
func WithBases(bases []continuous.Base, added ...continuous.Base) []continuous.Base {
	bases = slices.Concat(bases, added)
	slices.SortStableFunc(bases, func(a, b continuous.Base) int { return cmp.Compare(a.ID, b.ID) })
	return slices.CompactFunc(bases, func(a, b continuous.Base) bool { return a.ID == b.ID })
}

func hasBase(bases []continuous.Base, id string) bool {
	return slices.ContainsFunc(bases, func(b continuous.Base) bool { return b.ID == id })
}

// readBases returns the window that the manifests describe, with the base backups whose manifest is readable.
func (c *catalog) readBases(ctx context.Context, w continuous.Window, ids []string) (described continuous.Window, err error) {
	for _, id := range ids {
		switch manifest, err := archive.Manifest(ctx, c.client, w, id); {
		case errors.Is(err, fs.ErrNotExist):
		case ctx.Err() != nil:
			return described, context.Cause(ctx)
		case offsite.IsStorageError(err):
			return described, err
		case err != nil:
			c.unreadable = err
		default:
			manifest.Bases = append(described.Bases, manifest.Bases...)
			described = manifest
		}
	}
	return described, nil
}

// missingBases returns the base backups that a listing lacks, unless only the listing was out of date.
func (c *catalog) missingBases(ctx context.Context, w continuous.Window, listed []string) (missing []continuous.Base, err error) {
	for _, base := range w.Bases {
		if slices.Contains(listed, base.ID) {
			continue
		}
		if _, err := c.client.Stat(ctx, archive.BaseKey(w, base.ID)); errors.Is(err, fs.ErrNotExist) {
			missing = append(missing, base)
		} else if err != nil {
			return nil, err
		}
	}
	return missing, nil
}

// addWindow records a window that was found on the target. This cluster never continues it.
func (c *catalog) addWindow(ctx context.Context, w continuous.Window) error {
	if len(w.Bases) == 0 {
		return nil
	}
	w, err := archive.Refresh(ctx, c.client, w)
	if err != nil {
		return err
	}
	w.Target, w.Ending, w.Ended, w.Slot, w.Version = c.target.Name, continuous.Replaced, w.Uploaded.Time, false, 0
	for _, base := range w.Bases { // the target has less, because it is compressed
		w.Size += base.Size
	}
	if _, err := c.Store.Propose(ctx, store.Command{PutWindow: &w}); !errors.Is(err, store.ErrStale) {
		return err
	}
	return nil
}
