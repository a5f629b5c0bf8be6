package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/restic"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file writes, reads and deletes the copies of backups on backup targets. Nodes upload the
// data. The leader writes the manifests, and is the only one that can decrypt.

// errTargetUnavailable means that a backup cannot go to its target now, but could be stored on a
// node and uploaded later.
var errTargetUnavailable = errors.New("target unavailable")

// unavailableError is an errTargetUnavailable whose text is that of its cause.
type unavailableError struct{ error }

// Is implements errors.Is.
func (unavailableError) Is(target error) bool { return target == errTargetUnavailable }

// damagedError is a node's report of a restic.ErrDamaged.
type damagedError string

// Error implements error.
func (e damagedError) Error() string { return string(e) }

// Is implements errors.Is.
func (damagedError) Is(target error) bool { return target == restic.ErrDamaged }

// connectTimeout limits the check that a target is reachable, which delays a backup's fallback.
const connectTimeout = 15 * time.Second

// offsiteTarget returns the name of the target for a service's backups, or "" if they stay in the
// cluster. The target may not exist.
func offsiteTarget(view *store.View, service swarm.ServiceID, policy swarm.BackupPolicy) string {
	if stack, _ := view.Stack(service.Stack()); stack.Preview != nil || policy.Target == swarm.NoBackupTarget {
		return ""
	}
	for _, target := range view.BackupTargets() {
		if target.Name == policy.Target || policy.Target == "" && target.Default {
			if target.ReadOnly {
				return ""
			}
			return target.Name
		}
	}
	return policy.Target
}

// isForeign reports whether a backup is on a read-only target. Another cluster schedules and
// deletes such backups.
func isForeign(view *store.View, backup swarm.Backup) bool {
	target, _ := view.BackupTarget(backup.Offsite.Target)
	return target.ReadOnly && backup.Offsite.Stored()
}

// BackupTargets returns the operations on backup targets.
func (m *Controller) BackupTargets() control.BackupTargets { return m.backupTargets() }

// openForWriting connects to a target. Every failure matches errTargetUnavailable.
func (m *Controller) openForWriting(ctx context.Context, name string) (*offsite.Target, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, connectTimeout, fmt.Errorf("backup target %s did not respond within %s", name, connectTimeout))
	defer cancel()
	client, err := m.backupTargets().OpenForWriting(ctx, name)
	if err != nil {
		return nil, unavailableError{err}
	}
	return client, nil
}

// callOffsite adds a target's credentials to a request and sends it to a node.
func (m *Controller) callOffsite(ctx context.Context, client *offsite.Target, id swarm.NodeID, request swarm.OffsiteRequest, output io.Writer) (response swarm.OffsiteResponse, err error) {
	nodes := m.extensions().offsite
	if node, known := m.Store.View().Node(id); nodes == nil || known && node.Description.Level < swarm.RecoveryLevel {
		return response, unavailableError{fmt.Errorf("node %s does not support backup targets; run `gitswarm cluster upgrade`", hostname(m.Store.View(), id))}
	}
	request.Access, request.Recipient = client.Access(), client.Recipient()
	if offsite.IsIncremental(request.Backup) {
		if request.Password, err = client.RepositoryPassword(request.Backup.Volume); err != nil {
			return response, err
		}
	}
	response, err = nodes.Offsite(ctx, id, request, output)
	if err == nil && response.Damage != "" {
		err = damagedError(response.Damage)
	} else if err == nil && response.Outage != "" {
		err = unavailableError{fmt.Errorf("node %s: %s", hostname(m.Store.View(), id), response.Outage)}
	}
	return response, err
}

// withObject returns the backup with the location of its off-site copy.
func withObject(backup swarm.Backup, incremental bool) swarm.Backup {
	backup.Offsite = swarm.OffsiteCopy{Target: backup.Offsite.Target, Object: offsite.DataKey(backup)}
	if incremental && backup.Files {
		backup.Offsite.Object = offsite.RepositoryKey(backup.Volume)
	}
	return backup
}

// keyOn returns the key that a full backup has or would have on a target.
func keyOn(target string, backup swarm.Backup) string {
	backup.Offsite.Target = target
	return offsite.DataKey(backup)
}

// checkOffsite verifies that a backup can be written to its target, and prepares the repository of
// an incremental one. It must precede writeOffsite, and runs before any service is stopped.
func (t *term) checkOffsite(ctx context.Context, backup swarm.Backup, policy swarm.BackupPolicy) error {
	name := backup.Offsite.Target
	if _, ok := t.Store.View().BackupTarget(name); !ok {
		return fmt.Errorf("backup target %s does not exist; create it with `gitswarm backup target add %[1]s s3://BUCKET/PREFIX`, or change x-gitswarm.backup.target", name)
	}
	client, err := t.openForWriting(ctx, name)
	if err != nil {
		return err
	}
	defer client.Close()
	defer t.offsite.use(repositoryOf(backup))()
	_, err = t.callOffsite(ctx, client, backup.From, swarm.OffsiteRequest{Task: swarm.CheckTarget, Backup: withObject(backup, policy.Incremental)}, nil)
	return err
}

// writeOffsite has the volume's node upload a backup, and fills in the record if that succeeds. For
// a file backup, dump is ignored and the volume's users must have stopped.
func (t *term) writeOffsite(ctx context.Context, backup *swarm.Backup, dump *swarm.ExecRequest, policy swarm.BackupPolicy) error {
	client, err := t.backupTargets().Open(ctx, backup.Offsite.Target)
	if err != nil {
		return unavailableError{err}
	}
	defer client.Close()
	next := withObject(*backup, policy.Incremental)
	request := swarm.OffsiteRequest{Task: swarm.UploadFiles, Backup: next, SizeHint: previousSize(t.Store.View(), next)}
	if offsite.IsIncremental(next) {
		request.Task = swarm.CreateSnapshot
		defer t.offsite.use(repositoryOf(next))()
	} else if !next.Files {
		request.Task, request.Exec = swarm.UploadDump, dump
	}
	response, err := t.callOffsite(ctx, client, next.From, request, nil)
	if err != nil {
		return err
	}
	if response.Size == 0 && !next.Files {
		return errEmptyBackup
	}
	next.Size, next.Digest, next.Tree = response.Size, response.Digest, response.Tree
	next.Offsite.Size, next.Offsite.Snapshot, next.Offsite.Uploaded = response.Stored, response.Snapshot, t.Store.Now()
	manifest := next
	manifest.Ended = next.Offsite.Uploaded
	if err := client.PutManifest(ctx, manifest); err != nil {
		return unavailableError{err}
	}
	*backup = next
	return nil
}

// previousSize returns the size of the volume's newest full backup of the same kind, or 0.
func previousSize(view *store.View, backup swarm.Backup) int64 {
	for _, b := range slices.Backward(siblings(view, backup)) {
		if b.Offsite.Stored() && b.Files == backup.Files && b.Offsite.Snapshot == "" {
			return b.Offsite.Size
		}
	}
	return 0
}

// readOffsite writes the contents of a backup from either of its targets: a dump, or an archive. On
// error, the output may be incomplete or corrupt.
func (m *Controller) readOffsite(ctx context.Context, backup swarm.Backup, to io.Writer) error {
	read := &countingWriter{to: to}
	err := m.readTarget(ctx, backup, read)
	if err != nil && read.bytes == 0 && backup.Second.Stored() && ctx.Err() == nil {
		return m.readTarget(ctx, fromSecond(backup), to)
	}
	return err
}

func (m *Controller) readTarget(ctx context.Context, backup swarm.Backup, to io.Writer) error {
	if backup.Offsite.Snapshot != "" {
		_, err := m.packSnapshot(ctx, backup, to)
		return err
	}
	client, err := m.backupTargets().Open(ctx, backup.Offsite.Target)
	if err != nil {
		return err
	}
	defer client.Close()
	read := &countingWriter{to: to}
	err = client.Get(ctx, offsite.DataKey(backup), offsite.GetOptions{Decompress: !backup.Files, Digest: backup.Digest}, read)
	if err == nil && backup.Files && backup.Digest == "" && read.bytes != backup.Size { // older builds recorded only the Tree of an archive
		err = fmt.Errorf("%w: expected %d bytes, got %d", offsite.ErrCorrupt, backup.Size, read.bytes)
	}
	if err != nil {
		err = fmt.Errorf("backup target %s: %w", backup.Offsite.Target, err)
	}
	return m.judgeOffsite(ctx, backup, err)
}

// restoreSnapshot atomically creates a volume on a node from an incremental backup.
func (m *Controller) restoreSnapshot(ctx context.Context, backup swarm.Backup, node swarm.NodeID, into swarm.VolumeID) error {
	_, err := m.readSnapshot(ctx, node, swarm.OffsiteRequest{Task: swarm.RestoreSnapshot, Backup: backup, Into: into}, nil)
	if err != nil && backup.Second.Stored() && backup.Second.Snapshot != "" && ctx.Err() == nil {
		return m.restoreSnapshot(ctx, fromSecond(backup), node, into)
	}
	return err
}

// packSnapshot writes an incremental backup as an archive, and returns the digest of its files.
func (m *Controller) packSnapshot(ctx context.Context, backup swarm.Backup, to io.Writer) (swarm.Digest, error) {
	return m.readSnapshot(ctx, repositoryNode(m.Store.View(), backup.Volume), swarm.OffsiteRequest{Task: swarm.PackSnapshot, Backup: backup}, to)
}

func (m *Controller) readSnapshot(ctx context.Context, node swarm.NodeID, request swarm.OffsiteRequest, output io.Writer) (swarm.Digest, error) {
	if node == "" {
		return "", errNoRepositoryNode
	}
	client, err := m.backupTargets().Open(ctx, request.Backup.Offsite.Target)
	if err != nil {
		return "", err
	}
	defer client.Close()
	defer m.offsite.use(repositoryOf(request.Backup))()
	request.Backup.Second = swarm.OffsiteCopy{}
	response, err := m.callOffsite(ctx, client, node, request, output)
	return response.Tree, m.judgeOffsite(ctx, request.Backup, err)
}

var errNoRepositoryNode = errors.New("no node is available to run restic; see `gitswarm node ls`")

// repositoryNode returns a node to run restic on, or "". It prefers one that has backed up the
// volume, because that node has restic and its cache.
func repositoryNode(view *store.View, volume swarm.VolumeID) swarm.NodeID {
	for _, b := range slices.Backward(view.BackupsOf(volume)) {
		if b.Offsite.Snapshot != "" && nodeReady(view, b.From) {
			return b.From
		}
	}
	for _, node := range view.Nodes() {
		if node.State == swarm.NodeReady && node.Description.Level >= swarm.RecoveryLevel {
			return node.ID
		}
	}
	return ""
}

// deleteOffsite deletes whatever a backup, even a failed one, has left on its targets. If an object
// lock prevents that, it records when the lock ends and returns an offsite.LockedError.
func (m *Controller) deleteOffsite(ctx context.Context, backup swarm.Backup) error {
	target, ok := m.Store.View().BackupTarget(backup.Offsite.Target)
	if !ok || target.ReadOnly && !backup.Offsite.Stored() {
		return nil
	}
	// The objects of a missing backup may be back by now. They are left for the catalog to import again.
	missing := backup.Failure == swarm.BackupMissing || backup.Good() && backup.Node == "" && !backup.Offsite.Stored()
	if missing && backup.Offsite.Object != "" && !backup.Offsite.Corrupt {
		return nil
	}
	err := m.deleteObjects(ctx, backup)
	if locked, ok := errors.AsType[*offsite.LockedError](err); ok && !locked.Until.Equal(backup.Offsite.Locked) {
		backup.Offsite.Locked = locked.Until
		return errors.Join(err, m.amendOffsite(ctx, backup))
	}
	if err == nil && backup.Second.Stored() {
		backup = fromSecond(backup)
		if err := m.amendOffsite(ctx, backup); err != nil {
			return err
		}
		return m.deleteOffsite(ctx, backup)
	}
	if err == nil && backup.Node != "" && backup.Good() { // the record remains if its node is down
		backup.Offsite = swarm.OffsiteCopy{}
		return m.amendOffsite(ctx, backup)
	}
	return err
}

func (m *Controller) deleteObjects(ctx context.Context, backup swarm.Backup) error {
	client, err := m.openForWriting(ctx, backup.Offsite.Target)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.Delete(ctx, offsite.ManifestKey(backup.Volume, offsite.StoredID(backup)), offsite.ContentKey(backup)); err != nil {
		return err
	}
	if backup.Offsite.Snapshot != "" {
		m.offsite.update(repositoryOf(backup), func(r *repositoryState) { r.garbage = true })
	}
	return nil
}

func (m *Controller) amendOffsite(ctx context.Context, backup swarm.Backup) error {
	_, err := m.propose(ctx, store.Command{AmendBackup: &store.AmendBackup{Volume: backup.Volume, ID: backup.ID, Offsite: &backup.Offsite}})
	return err
}
