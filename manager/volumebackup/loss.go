package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/restic"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file records what reading a backup reveals about its copies. See DESIGN.md.

// lossError is a failure to read a backup because a copy is missing or corrupt. The backup's record
// is already marked.
type lossError struct{ error }

// Unwrap returns the cause.
func (e lossError) Unwrap() error { return e.error }

// readFile writes the contents of a backup's file on its node.
func (m *Controller) readFile(ctx context.Context, backup swarm.Backup, to io.Writer) error {
	read := &countingWriter{to: to}
	err := m.fetchFile(ctx, backup, read)
	switch {
	case err == nil:
		return m.markIntact(ctx, backup, nil)
	case read.bytes == 0 && m.followMove(&backup):
		return m.readFile(ctx, backup, to)
	case errors.Is(err, control.ErrCorruptBackup):
		return m.loseFile(ctx, backup, swarm.BackupCorrupt, err)
	case read.bytes == 0 && m.lacksFile(ctx, backup):
		return m.loseFile(ctx, backup, swarm.BackupMissing, err)
	}
	return err
}

// lacksFile reports whether a backup's node lists its files, and the backup is not among them.
func (m *Controller) lacksFile(ctx context.Context, backup swarm.Backup) bool {
	view := m.Store.View()
	if node, _ := view.Node(backup.Node); !m.hasManifests(node) {
		return false
	}
	stored, listed, err := m.readManifests(ctx, view, backup.Node)
	return err == nil && stored[backupName(backup)].ID == "" && !listed[backupName(backup)]
}

// loseFile is markFileLost for a read that failed with cause. It returns the read's error.
func (m *Controller) loseFile(ctx context.Context, backup swarm.Backup, kind swarm.BackupFailure, cause error) error {
	if err := m.markFileLost(ctx, backup, kind); err != nil {
		return errors.Join(cause, err)
	}
	return lossError{cause}
}

// markFileLost records that a backup's file is missing from its node or corrupt.
func (m *Controller) markFileLost(ctx context.Context, backup swarm.Backup, kind swarm.BackupFailure) error {
	view := m.Store.View()
	record, _ := findBackup(view, backup.Volume, backup.ID)
	if record.Node != backup.Node || !record.Good() { // it was moved, deleted or marked meanwhile
		return nil
	}
	amend := store.AmendBackup{Volume: backup.Volume, ID: backup.ID}
	switch {
	case record.Offsite.Stored():
		if kind == swarm.BackupCorrupt {
			m.deleteFile(ctx, view, record) // or the next import would find it again
		}
		amend.Node = new(swarm.NodeID)
	case m.Store.Speaks(swarm.EpochLevel):
		amend.Loss, amend.Problem = &kind, fmt.Sprintf("the backup's file on %s is %s", hostname(view, backup.Node), kind)
	default:
		return errors.New("the backup still counts, because some managers run an older build")
	}
	return m.amendIfKept(ctx, amend)
}

// judgeOffsite records the outcome of reading a backup's off-site copy, and returns the read's error.
func (m *Controller) judgeOffsite(ctx context.Context, backup swarm.Backup, outcome error) error {
	if outcome == nil {
		intact := backup.Offsite
		intact.Uploaded, intact.Problem, intact.Corrupt = backup.Ended, "", false
		return m.markIntact(ctx, backup, &intact)
	}
	corrupt := errors.Is(outcome, offsite.ErrCorrupt) || errors.Is(outcome, restic.ErrDamaged)
	switch {
	case corrupt, offsite.IsStorageError(outcome) && errors.Is(outcome, fs.ErrNotExist):
	case offsite.IsStorageError(outcome), errors.Is(outcome, errTargetUnavailable):
		return environmentError{outcome}
	default:
		return outcome
	}
	if lost, err := m.backupTargets().ConfirmLoss(ctx, backup, corrupt); err != nil || !lost {
		return environmentError{cmp.Or(err, outcome)}
	}
	return lossError{outcome}
}

// markIntact lets a lost backup count again after a copy was read completely.
func (m *Controller) markIntact(ctx context.Context, backup swarm.Backup, copied *swarm.OffsiteCopy) error {
	if record, _ := findBackup(m.Store.View(), backup.Volume, backup.ID); !record.Lost() {
		return nil
	}
	return m.amendIfKept(ctx, store.AmendBackup{Volume: backup.Volume, ID: backup.ID, Offsite: copied, Loss: new(swarm.BackupFailure)})
}

// amendIfKept changes a record that retention may have dropped in the meantime.
func (m *Controller) amendIfKept(ctx context.Context, amend store.AmendBackup) error {
	if _, err := m.propose(ctx, store.Command{AmendBackup: &amend}); !errors.Is(err, store.ErrNotFound) {
		return err
	}
	return nil
}

// explainFailure classifies a failure of stage. If the backup is at fault, the error names
// the backup to restore instead.
func (t *term) explainFailure(ctx context.Context, job restoreJob, cause error) (swarm.RestoreFailure, error) {
	if job.Staging.Window != "" {
		return t.explainWindowFailure(job, cause)
	}
	if job.Staging.Copy != "" || job.copiesSeed {
		return t.failureKind(job, cause), cause
	}
	_, environment := errors.AsType[environmentError](cause)
	_, lost := errors.AsType[lossError](cause)
	// Whatever consumes a corrupt backup usually fails before the digest at its end is checked. A dump
	// has been verified before its service was stopped, so this never prolongs an outage.
	streamed := job.Phase == swarm.RestorePreparing && job.backup.Files && job.backup.Offsite.Snapshot == "" ||
		job.Phase == swarm.RestoreLoading && (job.Staging.Drill || !nodeReady(t.Store.View(), job.Node))
	if record, _ := findBackup(t.Store.View(), job.backup.Volume, job.Backup); record.Lost() && !job.backup.Lost() && !lost {
		lost, cause = true, fmt.Errorf("read backup %s: %s", job.Backup, record.Problem)
	} else if streamed && !environment && !lost {
		err := t.readBackup(ctx, job.backup, io.Discard)
		_, environment = errors.AsType[environmentError](err)
		if _, lost = errors.AsType[lossError](err); lost || environment {
			cause = fmt.Errorf("read backup %s: %w", job.Backup, err)
		}
	}
	switch {
	case !lost:
		return t.failureKind(job, cause), cause
	case job.Staging.Drill:
		return swarm.RestoreBackupLost, cause
	}
	return swarm.RestoreBackupLost, fmt.Errorf("%w; %s", cause, offerNext(t.Store.View(), job.Volume, job.backup))
}

// offerNext returns the command that restores a volume from the best substitute for a backup: its
// other copy, the newest older backup, or else the oldest newer one.
func offerNext(view *store.View, volume swarm.VolumeID, lost swarm.Backup) string {
	backups := readableSiblings(view, lost)
	if len(backups) == 0 {
		return "no other backup can be read now"
	}
	next := backups[0]
	for _, b := range backups {
		if b.ID <= lost.ID && (!b.Drill.Failed() || next.Drill.Failed()) {
			next = b
		}
	}
	command := fmt.Sprintf("gitswarm volume restore %s --backup %s", view.VolumeName(volume).Shown(), next.ID)
	if lost.Volume != volume {
		command += " --from " + view.VolumeName(lost.Volume).Shown()
	}
	if next.ID == lost.ID {
		return "to restore the backup's other copy, run `" + command + "`"
	}
	return "to restore the next backup, run `" + command + "`"
}
