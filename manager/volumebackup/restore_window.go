package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/archive"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file chooses the copy for a point in time, and fills a staged copy from a recovery window. From then on,
// the restore is that of a database's files. See RESTORE.md.

const (
	uploadWait         = 70 * time.Second // an idle database uploads a mark once a minute
	uploadPollInterval = 2 * time.Second
)

// recoveryTime returns the time of the database's clock that a point means in a window. The default is the newest.
func recoveryTime(w continuous.Window, point control.Point) time.Time {
	switch {
	case point.Time.IsZero():
		return w.Uploaded.Time
	case point.BeforeChange:
		return w.DatabaseTime(point.Time)
	}
	return point.Time
}

// formatPoint returns a time in a form that --at accepts.
func formatPoint(at time.Time) string { return at.UTC().Format(time.RFC3339Nano) }

// awaitUpload waits a while for the log of a recent point to reach the bucket. The choice of a copy fails if it has not.
func (m *Controller) awaitUpload(ctx context.Context, volume swarm.VolumeID, point control.Point) error {
	for began := time.Now(); !point.Time.IsZero(); {
		var open continuous.Window
		for _, w := range m.Store.View().WindowsOf(volume) {
			if w.Ending == continuous.Open {
				open = w
			}
		}
		at := recoveryTime(open, point)
		if now := open.DatabaseTime(m.Store.Now()); at.After(now) && at.After(open.Uploaded.Time) {
			return fmt.Errorf("%s is in the future, since it is %s now; check the time and its time zone", formatPoint(at), formatPoint(now.Truncate(time.Second)))
		}
		uploading := len(open.Bases) > 0 && open.Problem == ""
		if !uploading || !at.After(open.Uploaded.Time) || time.Since(began) > uploadWait {
			break
		}
		if err := cmp.Or(sleep.For(ctx, uploadPollInterval), m.refreshCopies(ctx, volume)); err != nil {
			return err
		}
	}
	return nil
}

// copyAt returns the window that covers a point. Failing that, it returns the newest earlier backup if orBackup is
// set, unless a window that ends before the point would lose fewer writes.
func copyAt(list copies.List, point control.Point, orBackup bool) (copies.Copy, error) {
	from, err := list.At(point.Time, point.BeforeChange)
	if err != nil && orBackup {
		if backup, none := list.OfKind(copies.Backup).At(point.Time, true); none == nil {
			from, err = backup, nil
		}
	}
	if err != nil || from.Kind == copies.Window {
		return from, err
	}
	closer := list.OfKind(copies.Window).Usable().Where(func(c copies.Copy) bool {
		return c.Taken.After(from.Backup.Ended) && c.Taken.Before(point.Time)
	})
	if window, exists := closer.Newest(); exists {
		return from, fmt.Errorf("the continuous backup ends at %s, before %s; to restore that point, pass --at %[1]s",
			formatPoint(window.Window.Uploaded.Time), formatPoint(point.Time))
	}
	return from, nil
}

// copyAtPoint is copyFor for a request that has a point or the ID of a window.
func (c chooser) copyAtPoint(slots swarm.SlotSet) (copies.Copy, error) {
	id, point := cmp.Or(c.request.Backup, c.request.Copy), c.request.Point
	hasBackups := func(list copies.List) bool { return len(list.OfKind(copies.Backup, copies.Window)) > 0 }
	switch {
	case id == "" && hasBackups(c.list) && !hasBackups(c.list.OfSlots(slots)): // it must not hold up the other replicas
		return copies.Copy{}, copies.ErrNoBackup
	case id == "":
		return copyAt(c.list.OfSlots(slots), point, false)
	case !copies.IsWindow(id) && point.BeforeChange: // the backup that a plan has chosen
		c.request.Point = control.Point{}
		return c.copyFor(slots)
	case !copies.IsWindow(id):
		return copies.Copy{}, fmt.Errorf("%s is no recovery window, so it has the data of only one moment; leave out either the ID or the time", id)
	}
	from, listed := c.list.OfKind(copies.Window).Named(id, "").Newest()
	if !listed {
		return from, fmt.Errorf("no recovery window has the ID %q; `gitswarm volume inspect %s` lists them", id, c.view.VolumeName(c.source()).Shown())
	}
	if !from.Reachable {
		return from, fmt.Errorf("%s is on backup target %s, which was removed", from.Describe(), from.Target)
	}
	return from, nil
}

// readWindow makes a job from newJob recover its window to a point.
func (job *restoreJob) readWindow(point control.Point) error {
	w := job.from.Window
	at := recoveryTime(w, point)
	base, covered := w.BaseFor(at)
	switch major := job.service.Image.Major; {
	case !covered:
		first, last, _ := w.Period()
		return fmt.Errorf("%s covers only %s to %s; choose a time in between", job.from.Describe(), formatPoint(first), formatPoint(last))
	case job.database() != swarm.Postgres:
		return fmt.Errorf("%s needs PostgreSQL, which service %s does not seem to run; add x-gitswarm: {backup: {type: postgres}} to it",
			job.from.Describe(), job.Service)
	case major != "" && major != w.Server.Major:
		return fmt.Errorf("%s is of PostgreSQL %s, but service %s runs version %s; restore a dump, or use --from in a stack "+
			"that runs version %[2]s. To take back an upgrade of the last day, revert its commit, and follow `gitswarm status`",
			job.from.Describe(), w.Server.Major, job.Service, major)
	}
	job.Backup, job.Staging.Window, job.Staging.At = "", w.ID, at
	job.from.Taken, job.backup.Size, job.Staging.Warning = at, base.Size, w.Warning
	return nil
}

// recoverWindow fills the staged copy from the job's window, and records any damage that it finds. In place of
// a damaged base backup, a restore takes an older one. A drill is meant to fail.
func (t *term) recoverWindow(ctx context.Context, job *restoreJob) error {
	w := job.from.Window
	client, err := t.backupTargets().Open(ctx, w.Target)
	if err != nil {
		return environmentError{err}
	}
	defer client.Close()
	for {
		err := t.recoverFrom(ctx, job, client, w)
		damage, damaged := errors.AsType[*archive.DamageError](err)
		if err == nil && w.Damage != "" {
			t.rechecks.Store(w.ID, true)
		}
		if !damaged {
			if offsite.IsStorageError(err) {
				return environmentError{fmt.Errorf("backup target %s: %w", w.Target, err)}
			}
			return err
		}
		if err := t.backupTargets().UpdateWindow(ctx, w, func(w *continuous.Window) { w.Damage = damage.Damage }); err != nil {
			t.Log.Warn("failed to record the damage of a recovery window", "volume", w.Volume, "window", w.ID, "err", err)
		}
		base, _ := w.BaseFor(job.Staging.At)
		w.Bases = slices.DeleteFunc(slices.Clone(w.Bases), func(b continuous.Base) bool { return b.ID == base.ID })
		_, older := w.BaseFor(job.Staging.At)
		if isTest := job.Staging.Drill && !job.Staging.Open; !damage.Base || !older || isTest {
			return fmt.Errorf("%w; %s", err, offerOtherTimes(damage))
		}
		job.Staging.Warning = strings.TrimSpace(w.Warning + "\n" + damage.Damage + ", so the recovery began with an older base backup")
	}
}

// recoverFrom makes one attempt, in a task of its own.
func (t *term) recoverFrom(ctx context.Context, job *restoreJob, client *offsite.Target, w continuous.Window) error {
	plan, err := archive.Plan(ctx, client, w, job.Staging.At)
	if err != nil {
		return err
	}
	spec, err := t.unsealed(ctx, job.service.Task)
	if err != nil {
		return environmentError{err}
	}
	task, err := t.startCommandHost(ctx, job)
	if err != nil {
		return startError{err}
	}
	recovery := dbdump.Recovery{
		Server: w.Server, At: job.Staging.At, Command: spec.Command,
		From: plan.From, To: plan.To, Base: plan.WriteBase, Log: plan.WriteLog,
	}
	err = recovery.Run(ctx, t.command, swarm.ExecRequest{Task: task, Env: t.restoreEnv(job)})
	_, stopErr := t.stopTask(ctx, task)
	return cmp.Or(err, stopErr)
}

// offerOtherTimes says what can be restored in spite of damage.
func offerOtherTimes(damage *archive.DamageError) string {
	var options []string
	for _, at := range []time.Time{damage.Before, damage.After} {
		if !at.IsZero() {
			options = append(options, "--at "+formatPoint(at))
		}
	}
	if len(options) == 0 {
		return "restore another backup from `gitswarm backup ls`"
	}
	return "to restore the nearest time that does not need it, pass " + strings.Join(options, " or ")
}

// explainWindowFailure is explainFailure for a window.
func (t *term) explainWindowFailure(job restoreJob, cause error) (swarm.RestoreFailure, error) {
	if _, damaged := errors.AsType[*archive.DamageError](cause); damaged && !job.Staging.Drill {
		return swarm.RestoreBackupLost, cause
	}
	return t.failureKind(job, cause), cause
}

// chooseAtPoint is choose for a restore of a stack to a point.
func (p *setPlan) chooseAtPoint(view *store.View, l layout, source swarm.VolumeID, list copies.List) (chosen copies.List, _ error) {
	point := p.request.Point
	if !slices.ContainsFunc(list, func(c copies.Copy) bool { return !cmp.Or(c.Stamp.Created, c.Record.Created).After(point.Time) }) {
		return nil, skipError{errors.New("it was created after that time")}
	}
	for _, slots := range l.eachSlot() {
		if slots != "" && len(list.OfSlots(slots)) == 0 { // that replica has never had data
			continue
		}
		c, err := copyAt(list.OfSlots(slots), point, true)
		if err != nil {
			return nil, fmt.Errorf("%w\nto restore only the other volumes, name each: gitswarm volume restore %s/VOLUME", err, p.request.Stack)
		}
		if len(chosen.Named(c.ID, c.Node)) > 0 {
			continue
		}
		if chosen = append(chosen, c); c.Kind == copies.Backup {
			p.Notes = append(p.Notes, fmt.Sprintf("%s has no continuous backup of that time, so it gets %s, which is %s older",
				view.VolumeName(source).Shown(), c.Describe(), point.Time.Sub(c.Taken).Round(time.Second)))
		}
	}
	return chosen, nil
}

// windowDrillDue is drillDue for a volume's open window. An automatic drill follows its first base backup. After a
// failure, only a later base backup can give another result.
func windowDrillDue(view *store.View, s target, now time.Time) (window swarm.Backup, due time.Time) {
	c, exists := copiesOf(view, s.volume).OfKind(copies.Window).Where(func(c copies.Copy) bool {
		return c.Window.Ending == continuous.Open && c.Readable()
	}).Newest()
	last, every := c.Window.Drill, s.policy.Verify.Every
	switch base, _ := c.Window.BaseFor(c.Window.Uploaded.Time); {
	case !exists:
		return window, now
	case last.Began.IsZero():
	case last.Failed() && base.End.Time.After(last.Began):
		due = last.Began.Add(min(cmp.Or(every, failedDrillDelay), failedDrillDelay))
	case every > 0:
		due = last.Began.Add(every)
	default:
		due = now
	}
	return asBackup(c), due
}

// recordWindowDrill is recordDrill for a window. An inconclusive drill is recorded without an end, so that it
// is not repeated.
func (t *term) recordWindowDrill(ctx context.Context, r swarm.Restore) error {
	drill := swarm.Drill{Began: r.Staging.Began}
	if r.Staging.Failure == "" {
		drill.Ended, drill.Problem, drill.Output = t.Store.Now(), r.Problem, r.Staging.Output
	} else if r.Staging.Failure != swarm.RestoreInconclusive {
		return nil
	}
	err := t.backupTargets().UpdateWindow(ctx, continuous.Window{Volume: r.Volume, ID: r.Staging.Window}, func(w *continuous.Window) {
		if !w.Drill.Began.Equal(drill.Began) {
			w.Drill = drill
		}
	})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return fmt.Errorf("record restore drill of %s of volume %s: %w", r.Staging.Window, r.Volume.Shown(), err)
	}
	t.drills.Delete(r.Volume)
	return t.updateHistory(ctx, r.Service.Stack(), r.Volume, func(h *swarm.DrillHistory) {
		if h.Skipped = ""; r.Staging.Failure == swarm.RestoreInconclusive {
			h.Skipped = r.Problem
		}
	})
}
