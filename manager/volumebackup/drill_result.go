package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// recordDrill stores the result of a finished drill in its backup's record. It is idempotent. A
// drill that was canceled or interrupted says nothing about the backup, so the previous result stays.
func (t *term) recordDrill(ctx context.Context, r swarm.Restore) error {
	if r.Staging.Open {
		t.endOpen(r)
		return nil
	}
	if r.Staging.Failure == swarm.RestoreCanceled {
		t.drills.Delete(r.Volume) // it only yielded, so it need not back off
	}
	if r.Staging.Window != "" {
		return t.recordWindowDrill(ctx, r)
	}
	if err := t.recordHistory(ctx, r); err != nil {
		return err
	}
	if preparesSeed(r) {
		if err := t.recordSeed(ctx, r); err != nil {
			return err
		}
	}
	recorded := slices.ContainsFunc(t.Store.View().BackupsOf(r.Volume), func(b swarm.Backup) bool {
		return b.ID == r.Backup && b.Drill.Began.Equal(r.Staging.Began)
	})
	if recorded || r.Staging.Failure != "" {
		return nil
	}
	drill := swarm.Drill{Began: r.Staging.Began, Ended: t.Store.Now(), Problem: r.Problem, Output: r.Staging.Output}
	_, err := t.propose(ctx, store.Command{AmendBackup: &store.AmendBackup{Volume: r.Volume, ID: r.Backup, Drill: &drill}})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return fmt.Errorf("record restore drill of backup %s of volume %s: %w", r.Backup, r.Volume.Shown(), err)
	}
	t.drills.Delete(r.Volume)
	return nil
}

// recordHistory adds a finished drill or a successful restore to the history of its volume.
func (t *term) recordHistory(ctx context.Context, r swarm.Restore) error {
	return t.updateHistory(ctx, r.Service.Stack(), r.Volume, func(h *swarm.DrillHistory) {
		switch {
		case r.Staging.Window != "" && r.Staging.Source == "": // the image has not loaded a dump, so its drill stays due
			h.Restored = r.Since
		case r.Backup == "" || r.Staging.Source != "": // no backup of this volume was read
		case r.Staging.Failure == swarm.RestoreInconclusive:
			h.Image, h.Skipped = r.Staging.Image, r.Problem
		case r.Staging.Failure != "":
		case r.Problem != "":
			h.Image, h.Skipped = r.Staging.Image, ""
		default:
			*h = swarm.DrillHistory{Restored: r.Since, Image: r.Staging.Image}
		}
	})
}

// recordSkipped notes why an automatic drill did not start. It stays due.
func (t *term) recordSkipped(ctx context.Context, stack swarm.StackName, volume swarm.VolumeID, cause error) error {
	return t.updateHistory(ctx, stack, volume, func(h *swarm.DrillHistory) {
		h.Skipped = status.HostNames(t.Store.View().Nodes()).Replace(cause.Error())
	})
}

func (t *term) updateHistory(ctx context.Context, stack swarm.StackName, volume swarm.VolumeID, update func(*swarm.DrillHistory)) error {
	record, _ := t.Store.View().Stack(stack)
	history := record.Drills[volume]
	if update(&history); history == record.Drills[volume] || !t.Store.Speaks(swarm.EpochLevel) {
		return nil
	}
	_, err := t.propose(ctx, store.Command{PutDrillHistory: &store.PutDrillHistory{Stack: stack, Volume: volume, History: history}})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return fmt.Errorf("record restore drills of volume %s: %w", volume.Shown(), err)
	}
	return nil
}
