package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file fills a target that volumes have begun to use, which would otherwise have no data until their
// next scheduled backup. It copies backups from where they are, so it stops no service.

// missingFrom returns the newest backup of each replica whose backups go to a target, unless it is there.
func (t *term) missingFrom(ctx context.Context, view *store.View, name string) (missing []swarm.Backup) {
	all, err := t.targets(ctx, view)
	candidates := all
	if err == nil { // otherwise a volume's policy may be unknown; reconcile reports the error
		candidates = slices.Concat(all, unconfigured(view, all))
	}
	nodes := view.Nodes()
	for _, s := range candidates {
		if offsiteTarget(view, s.service, s.policy) != name {
			continue
		}
		list := copies.Of(s.volume, view.DataStateAmong(s.volume, nodes))
		own := list.OfKind(copies.Backup).Where(func(c copies.Copy) bool {
			ofOtherPolicy := c.Backup.Service != s.service && slices.ContainsFunc(all, func(other target) bool {
				return other.volume == s.volume && other.service == c.Backup.Service
			})
			counts := c.Reachable && (c.Defect == copies.Intact || c.Defect == copies.FailedDrill)
			return counts && !ofOtherPolicy && (!isForeign(view, c.Backup) || precedesLive(list, c))
		})
		for _, c := range slices.Concat(own.NewestOfEachSlot(), own.Usable().NewestOfEachSlot()) {
			listed := func(b swarm.Backup) bool { return backupName(b) == backupName(c.Backup) }
			if !copies.OnTarget(c.Backup, name) && !awaitsUpload(c.Backup, name) && !slices.ContainsFunc(missing, listed) {
				missing = append(missing, c.Backup)
			}
		}
	}
	return missing
}

// unconfigured returns a target for each volume that exists and has an off-site backup, but no policy. Its
// next backup would go to the default target.
func unconfigured(view *store.View, configured []target) (found []target) {
	listed := make(map[swarm.VolumeID]bool, len(configured))
	for _, s := range configured {
		listed[s.volume] = true
	}
	for _, b := range view.Backups() {
		if !listed[b.Volume] && b.Offsite.Stored() && slices.ContainsFunc(view.CopiesOf(b.Volume), swarm.KeptVolume.Current) {
			listed[b.Volume], found = true, append(found, target{volume: b.Volume, service: b.Service})
		}
	}
	return found
}

// precedesLive reports whether a backup is an earlier state of the live data. What another cluster has backed up
// since this one restored its data is not.
func precedesLive(list copies.List, backup copies.Copy) bool {
	return slices.ContainsFunc(list.OfKind(copies.Live), func(live copies.Copy) bool {
		return live.Stamp.UID == backup.Stamp.UID && (live.Stamp.Since.Equal(backup.Stamp.Since) || backup.Taken.Before(live.Stamp.Since))
	})
}

// copyMissing copies the backups that a target lacks from the targets that have them. uploadPending handles those
// that are only on nodes, so that a source that hangs holds up no upload.
func (t *term) copyMissing(ctx context.Context, target string) error {
	if !t.Store.Speaks(swarm.ChangeLevel) {
		return nil
	}
	missing := slices.DeleteFunc(t.missingFrom(ctx, t.Store.View(), target), func(b swarm.Backup) bool { return !b.Offsite.Stored() })
	if len(missing) == 0 {
		return nil
	}
	client, err := t.openForWriting(ctx, target)
	if err != nil {
		return err
	}
	defer client.Close()
	var errs []error
	for _, backup := range missing {
		if err := t.copyBackup(ctx, client, target, backup); err != nil {
			errs = append(errs, fmt.Errorf("copy backup %s of volume %s: %w", backup.ID, backup.Volume.Shown(), err))
		}
	}
	return errors.Join(errs...)
}

// copyBackup streams a backup through the leader, because each target has its own key. An incremental backup
// becomes an archive. The source keeps its copy until the backup expires.
func (t *term) copyBackup(ctx context.Context, client *offsite.Target, target string, backup swarm.Backup) error {
	next := backup
	next.Offsite = swarm.OffsiteCopy{Target: target, Object: keyOn(target, backup)}
	options := offsite.PutOptions{Compress: !backup.Files, SizeHint: backup.Size}
	stored, err := client.Put(ctx, next.Offsite.Object, options, func(to io.Writer) (err error) {
		if backup.Offsite.Snapshot == "" {
			return t.readBackup(ctx, backup, to)
		}
		packed := &countingWriter{to: to}
		next.Tree, err = t.packSnapshot(ctx, backup, packed)
		next.Size = packed.bytes
		return err
	})
	if err != nil {
		return err
	}
	next.Offsite.Size, next.Offsite.Uploaded = stored, t.Store.Now()
	if err := client.PutManifest(ctx, next); err != nil {
		return err
	}
	current, _ := findBackup(t.Store.View(), backup.Volume, backup.ID) // its target may have been removed meanwhile
	if current.ID == "" {
		return nil // the next import finds the copy, and retention decides about it
	}
	amend := store.AmendBackup{Volume: backup.Volume, ID: backup.ID, Offsite: &next.Offsite, Size: next.Size, Tree: next.Tree}
	if current.Offsite.Stored() && current.Offsite.Target != target {
		amend.Second = &current.Offsite
	}
	return t.amendIfKept(ctx, amend)
}

// fromSecond returns the backup as it is read from its second target.
func fromSecond(backup swarm.Backup) swarm.Backup {
	backup.Offsite, backup.Second = backup.Second, swarm.OffsiteCopy{}
	return backup
}
