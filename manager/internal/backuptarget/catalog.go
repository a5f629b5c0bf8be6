package backuptarget

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// importBatch is the maximum number of backups in one log entry.
const importBatch = 100

// ErrUnreadable is returned by Import, after it has done everything else, if some manifests are
// corrupt or encrypted with another key. Retrying does not help.
var ErrUnreadable = errors.New("some backups on the target are unreadable")

// Import makes the cluster's records agree with a target's contents, and returns the number of
// backups that it added. It adds the backups that have a manifest but no record, or the record of
// a failure. It marks the off-site copies that no longer exist, and those that exist after all. It
// ignores running backups, and never changes the bucket.
func (t Targets) Import(ctx context.Context, name string) (imported int, err error) {
	target, _ := t.Store.View().BackupTarget(name) // Open reports a missing one
	client, err := t.Open(ctx, name)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	c := &catalog{Targets: t, target: target, client: client}
	volumes, err := c.volumes(ctx)
	for _, volume := range volumes {
		if err == nil {
			err = c.reconcile(ctx, volume)
		}
	}
	if err == nil && c.unreadable != nil {
		err = fmt.Errorf("%w: %w", ErrUnreadable, c.unreadable)
	}
	return c.imported, err
}

// catalog is the state of one Import.
type catalog struct {
	Targets
	target     swarm.BackupTarget
	client     *offsite.Target
	imported   int
	unreadable error // an example
}

// volumes returns the volumes that have backups on the target, according to either side.
func (c *catalog) volumes(ctx context.Context) ([]swarm.VolumeID, error) {
	volumes, err := c.client.Volumes(ctx)
	for _, backup := range c.Store.View().Backups() {
		if backup.Offsite.Target == c.target.Name {
			volumes = append(volumes, backup.Volume)
		}
	}
	slices.Sort(volumes)
	return slices.Compact(volumes), err
}

func (c *catalog) reconcile(ctx context.Context, volume swarm.VolumeID) error {
	// The records are read before the bucket. A backup that finishes in between is then not taken
	// for lost, and one that is deleted in between is not taken for new.
	records := make(map[string]swarm.Backup)
	for _, backup := range c.Store.View().BackupsOf(volume) {
		records[backup.ID] = backup
	}
	contents, err := c.client.Contents(ctx, volume)
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(records)) {
		if record := records[id]; record.Offsite.Target == c.target.Name && record.Offsite.Stored() && !contents.Keys[offsite.ContentKey(record)] {
			if err := c.markLost(ctx, record); err != nil {
				return err
			}
		}
	}
	wanted := slices.DeleteFunc(contents.IDs, func(id string) bool {
		record, known := records[id]
		return known && (record.Ended.IsZero() || record.Offsite.Stored())
	})
	for ids := range slices.Chunk(wanted, importBatch) {
		found, err := c.readManifests(ctx, volume, ids, contents.Keys)
		if err == nil {
			err = c.record(ctx, found, records)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// markLost records that a backup's off-site copy is gone, unless only the listing was out of date.
func (c *catalog) markLost(ctx context.Context, backup swarm.Backup) error {
	if _, err := c.client.Stat(ctx, offsite.ContentKey(backup)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if c.target.ReadOnly && backup.Node == "" { // the other cluster's retention at work
		return c.update(ctx, store.Command{DropBackup: &backup})
	}
	backup.Offsite.Uploaded, backup.Offsite.Problem = time.Time{}, "the backup was deleted from the bucket; check its lifecycle rules"
	return c.amend(ctx, backup)
}

// readManifests returns the backups whose manifest is readable and whose content exists.
func (c *catalog) readManifests(ctx context.Context, volume swarm.VolumeID, ids []string, exists map[string]bool) ([]swarm.Backup, error) {
	var found []swarm.Backup
	for _, id := range ids {
		backup, err := c.client.Manifest(ctx, volume, id)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case offsite.IsStorageError(err):
			return nil, err
		case err != nil:
			c.unreadable = err
		case exists[offsite.ContentKey(backup)]:
			backup.Node, backup.Offsite.Target = "", c.target.Name
			found = append(found, backup)
		}
	}
	return found, nil
}

func (c *catalog) record(ctx context.Context, found []swarm.Backup, records map[string]swarm.Backup) error {
	added := store.ImportBackups{Target: c.target.Name}
	for _, backup := range found {
		record := records[backup.ID]
		if !record.Good() {
			added.Backups = append(added.Backups, backup)
		} else if record.Digest == backup.Digest && record.Tree == backup.Tree { // not another backup from the same second
			if err := c.amend(ctx, backup); err != nil {
				return err
			}
		}
	}
	if len(added.Backups) == 0 {
		return nil
	}
	if _, err := c.Store.Propose(ctx, store.Command{ImportBackups: &added}); err != nil {
		return err
	}
	c.imported += len(added.Backups)
	return nil
}

func (c *catalog) amend(ctx context.Context, backup swarm.Backup) error {
	return c.update(ctx, store.Command{AmendBackup: &store.AmendBackup{Volume: backup.Volume, ID: backup.ID, Offsite: &backup.Offsite}})
}

// update changes a record that retention may have dropped in the meantime.
func (c *catalog) update(ctx context.Context, command store.Command) error {
	if _, err := c.Store.Propose(ctx, command); !errors.Is(err, store.ErrNotFound) {
		return err
	}
	return nil
}
