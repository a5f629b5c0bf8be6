package backuptarget

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous/archive"
	"github.com/gitswarm/gitswarm/internal/copies"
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
// ignores running backups and those of diverged data, and never changes the bucket. If volumes
// are given, it reads only their directories. It does the same for recovery windows, without counting them.
func (t Targets) Import(ctx context.Context, name string, volumes ...swarm.VolumeID) (imported int, err error) {
	target, _ := t.Store.View().BackupTarget(name) // Open reports a missing one
	client, err := t.Open(ctx, name)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	c := &catalog{Targets: t, target: target, client: client, partial: len(volumes) > 0}
	if c.marker, err = client.Marker(ctx); !errors.Is(err, fs.ErrNotExist) && offsite.IsStorageError(err) {
		return 0, err
	}
	complete := len(volumes) == 0
	if err = nil; complete {
		volumes, err = c.volumes(ctx)
	}
	for _, volume := range volumes {
		if err == nil {
			err = c.reconcile(ctx, volume)
		}
	}
	awaitsFirstListing := target.Unlisted && !target.ReadOnly && t.Store.Speaks(swarm.ChangeLevel)
	if err == nil && complete && awaitsFirstListing {
		err = t.update(ctx, store.Command{ImportBackups: &store.ImportBackups{Target: name, Complete: true}})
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
	marker     offsite.Marker
	partial    bool // only some volumes are read, for a decision that is waiting
	imported   int
	unreadable error // an example
}

// volumes returns the volumes that have backups on the target, according to either side.
func (c *catalog) volumes(ctx context.Context) ([]swarm.VolumeID, error) {
	volumes, err := c.client.Volumes(ctx)
	for _, backup := range c.Store.View().Backups() {
		if backup.Offsite.Target == c.target.Name || backup.Second.Target == c.target.Name {
			volumes = append(volumes, backup.Volume)
		}
	}
	for _, w := range c.Store.View().Windows() {
		if w.Target == c.target.Name {
			volumes = append(volumes, w.Volume)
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
	windows := c.Store.View().WindowsOf(volume)
	contents, err := c.client.Contents(ctx, volume)
	if err == nil {
		err = c.reconcileWindows(ctx, volume, windows, contents.Keys[archive.VolumeDir(volume)])
	}
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(records)) {
		record := records[id]
		if record.Second.Target == c.target.Name {
			record.Offsite = record.Second
		}
		// Older builds left a missing backup without a copy, but did not mark it as lost.
		counts := record.Offsite.Stored() || record.Good() && record.Node == "" && record.Offsite.Object != ""
		if record.Offsite.Target == c.target.Name && counts && !contents.Keys[offsite.ContentKey(record)] {
			if err := c.checkMissing(ctx, record); err != nil {
				return err
			}
		}
	}
	wanted := slices.DeleteFunc(contents.IDs, func(id string) bool {
		record, known := records[c.recordID(id, records)]
		return known && !c.canAdd(record)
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

// recordID returns the ID of the record that stands, or may stand, for the target's backup with an ID.
func (c *catalog) recordID(id string, records map[string]swarm.Backup) string {
	if qualified := offsite.QualifiedID(id, c.target.Name); records[qualified].ID != "" {
		return qualified
	}
	return id
}

// canAdd reports whether a backup on the target may be news, although a record has its ID.
func (c *catalog) canAdd(record swarm.Backup) bool {
	corrupt := func(known swarm.OffsiteCopy) bool { return known.Target == c.target.Name && known.Corrupt }
	switch {
	case record.Ended.IsZero(), corrupt(record.Offsite), corrupt(record.Second):
		return false
	case record.Offsite.Stored():
		return !copies.OnTarget(record, c.target.Name) && c.Store.Speaks(swarm.ChangeLevel)
	}
	return true
}

// checkMissing records that a backup's off-site copy is gone, unless only the listing was out of date.
func (c *catalog) checkMissing(ctx context.Context, backup swarm.Backup) error {
	if _, err := c.client.Stat(ctx, offsite.ContentKey(backup)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if c.target.ReadOnly && backup.Node == "" && !backup.Second.Stored() { // the other cluster's retention at work
		return c.update(ctx, store.Command{DropBackup: &backup})
	}
	return c.markLost(ctx, backup, swarm.BackupMissing)
}

// ConfirmLoss records that a read found a backup's off-site copy missing or corrupt, and reports
// whether it did. A listing must agree, because a proxy in front of an unavailable server may respond
// to anything with an error page.
func (t Targets) ConfirmLoss(ctx context.Context, backup swarm.Backup, corrupt bool) (bool, error) {
	client, err := t.Open(ctx, backup.Offsite.Target)
	if err != nil {
		return false, err
	}
	defer client.Close()
	contents, err := client.Contents(ctx, backup.Volume)
	if err == nil && len(contents.Keys) == 0 {
		err = client.Ping(ctx) // an HTML page parses as an empty listing, but not as the marker
	}
	switch {
	case err != nil:
		return false, err
	case !contents.Keys[offsite.ContentKey(backup)]:
		return true, t.markLost(ctx, backup, swarm.BackupMissing)
	case corrupt:
		return true, t.markLost(ctx, backup, swarm.BackupCorrupt)
	}
	return false, nil
}

func lossProblem(target string, kind swarm.BackupFailure) string {
	if kind == swarm.BackupCorrupt {
		return "the backup is corrupt on target " + target
	}
	return "the backup is missing from target " + target + "; check the bucket's lifecycle rules"
}

// markLost records the loss of a backup's off-site copy. A backup that a node or another target has
// too still counts, and is uploaded again.
func (t Targets) markLost(ctx context.Context, ref swarm.Backup, kind swarm.BackupFailure) error {
	view := t.Store.View()
	backups := view.BackupsOf(ref.Volume)
	at := slices.IndexFunc(backups, func(b swarm.Backup) bool { return b.ID == ref.ID })
	if at < 0 || backups[at].Failure == kind {
		return nil
	}
	lost, other := backups[at].Offsite, backups[at].Second
	if other.Target == ref.Offsite.Target {
		lost, other = other, lost
	}
	if lost.Target != ref.Offsite.Target {
		return nil
	}
	lost.Uploaded, lost.Problem = time.Time{}, lossProblem(lost.Target, kind)
	lost.Corrupt = kind == swarm.BackupCorrupt && t.Store.Speaks(swarm.EpochLevel)
	amend := store.AmendBackup{Volume: ref.Volume, ID: ref.ID, Offsite: &lost}
	if _, onNode := view.Node(backups[at].Node); other.Stored() {
		amend.Offsite, amend.Second = &other, &lost
	} else if !onNode && t.Store.Speaks(swarm.EpochLevel) {
		amend.Loss, amend.Problem = &kind, lost.Problem
	}
	return t.update(ctx, store.Command{AmendBackup: &amend})
}

// readManifests returns the backups whose manifest is readable. Those without content are lost.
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
		default:
			backup.Node, backup.Offsite.Target = "", c.target.Name
			if offsite.StoredID(backup) != id { // the cluster that wrote it had qualified it with the same name
				backup.ID = offsite.QualifiedID(id, c.target.Name)
			}
			if !exists[offsite.ContentKey(backup)] {
				backup.Failure, backup.Problem = swarm.BackupMissing, lossProblem(c.target.Name, swarm.BackupMissing)
				backup.Offsite.Uploaded, backup.Offsite.Problem = time.Time{}, backup.Problem
			}
			found = append(found, backup)
		}
	}
	return found, nil
}

func (c *catalog) record(ctx context.Context, found []swarm.Backup, records map[string]swarm.Backup) error {
	added := store.ImportBackups{Target: c.target.Name}
	view := c.Store.View()
	cluster, _ := view.Cluster()
	for _, backup := range found {
		backup.ID = c.recordID(backup.ID, records)
		if other := records[backup.ID]; other.Good() && !isSame(other, backup) && c.Store.Speaks(swarm.ChangeLevel) {
			backup.ID = offsite.QualifiedID(offsite.StoredID(backup), c.target.Name)
			if backup.Set != "" && backup.Set == other.Set {
				backup.Set = offsite.QualifiedID(backup.Set, c.target.Name)
			}
		}
		record, known := records[backup.ID]
		// A rehearsal or a staging cluster, which does not own the target, wants all of its backups.
		if !known && c.marker.Cluster == cluster.ID && copies.Diverged(cluster, view.CopiesOf(backup.Volume), backup) {
			continue
		}
		if backup.Lost() {
			if c.isNewsOfLoss(backup, records) {
				added.Backups = append(added.Backups, backup)
			}
		} else if !record.Good() {
			added.Backups = append(added.Backups, backup)
		} else if isSame(record, backup) {
			if err := c.addCopy(ctx, record, backup); err != nil {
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

// isNewsOfLoss reports whether to record a backup of which only the manifest is left. If it is newer
// than all records, a restore has to say that it uses older data. Retention would drop any other.
func (c *catalog) isNewsOfLoss(backup swarm.Backup, records map[string]swarm.Backup) bool {
	return c.Store.Speaks(swarm.EpochLevel) && !slices.ContainsFunc(slices.Collect(maps.Keys(records)), func(id string) bool { return id >= backup.ID })
}

// isSame tells a copy of a backup from another backup that began in the same second. An incremental
// backup has no digests, and gains a Tree when it is copied to an archive.
func isSame(a, b swarm.Backup) bool {
	incremental := a.Offsite.Snapshot != "" || b.Offsite.Snapshot != ""
	return a.Digest == b.Digest && (incremental && a.Stamp.UID == b.Stamp.UID || !incremental && a.Tree == b.Tree)
}

// addCopy records that the target has a known backup. Of two copies, one that the cluster may delete comes
// first, so that retention applies to the backup.
func (c *catalog) addCopy(ctx context.Context, record, found swarm.Backup) error {
	amend := store.AmendBackup{Volume: found.Volume, ID: found.ID, Offsite: &found.Offsite}
	switch first, _ := c.Store.View().BackupTarget(record.Offsite.Target); {
	case !record.Offsite.Stored():
	case record.Second.Stored(): // a record has room for two
		return nil
	case first.ReadOnly && !c.target.ReadOnly:
		amend.Second = &record.Offsite
	default:
		amend.Offsite, amend.Second = nil, &found.Offsite
	}
	if record.Offsite.Snapshot != "" && found.Offsite.Snapshot == "" {
		amend.Size, amend.Tree = found.Size, found.Tree
	}
	return c.update(ctx, store.Command{AmendBackup: &amend})
}

// update changes a record that retention may have dropped in the meantime.
func (t Targets) update(ctx context.Context, command store.Command) error {
	if _, err := t.Store.Propose(ctx, command); !errors.Is(err, store.ErrNotFound) {
		return err
	}
	return nil
}
