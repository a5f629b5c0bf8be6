package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/archive"
	"github.com/gitswarm/gitswarm/internal/offsite"
)

// recheckWindow clears a window's Damage if all of its objects can be read. A successful recovery does not
// prove that, because it reads only one base backup and a part of the log.
func (t *term) recheckWindow(ctx context.Context, w continuous.Window) error {
	client, err := t.backupTargets().Open(ctx, w.Target)
	if err == nil {
		defer client.Close()
		err = readWholeWindow(ctx, client, w)
	}
	if _, damaged := errors.AsType[*archive.DamageError](err); damaged {
		return nil
	} else if err != nil {
		return fmt.Errorf("check recovery window %s of volume %s: %w", w.ID, w.Volume.Shown(), err)
	}
	return t.backupTargets().UpdateWindow(ctx, w, func(current *continuous.Window) {
		if current.Damage == w.Damage {
			current.Damage = ""
		}
	})
}

// readWholeWindow reads each base backup with the log up to the next one. It lists all objects first, so a
// missing one costs no download.
func readWholeWindow(ctx context.Context, client *offsite.Target, w continuous.Window) error {
	var plans []*archive.Recovery
	for until := w.Uploaded.Time; ; {
		base, covered := w.BaseFor(until)
		if !covered {
			break
		}
		plan, err := archive.Plan(ctx, client, w, until)
		if err != nil {
			return err
		}
		plans, until = append(plans, plan), base.End.Time.Add(-time.Nanosecond)
	}
	for _, plan := range plans {
		if err := cmp.Or(plan.WriteBase(ctx, io.Discard), plan.WriteLog(ctx, io.Discard)); err != nil {
			return err
		}
	}
	return nil
}
