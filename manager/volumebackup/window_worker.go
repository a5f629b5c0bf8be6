package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	windowPollInterval = 500 * time.Millisecond
	progressInterval   = time.Minute // between writes of a window's progress

	problemGrace    = 30 * time.Second // how long uploads may fail before that is a Problem
	startGrace      = 5 * time.Minute  // likewise, for a replica that is not healthy yet
	problemInterval = 15 * time.Minute // between changes of a Problem's text, which may differ in every attempt
	uploadBackoff   = 15 * time.Second // between attempts once problemGrace is over
	refusedBackoff  = 5 * time.Minute  // likewise, for a server that was never asked to support continuous backups, and has not
	settleTime      = 5 * time.Second  // how long an upload must last before it counts as working
	silenceTimeout  = 2 * time.Minute  // how long a node may send no report

	skewTolerance = 100 * time.Millisecond
	maxSkews      = 100
)

// windowWorker keeps one volume's log flowing to its target, in one window after the other.
type windowWorker struct {
	*term
	volume swarm.VolumeID
}

// run returns when the volume's policy or its target is gone.
func (k *windowWorker) run(ctx context.Context) error {
	for gaps := 0; ; {
		view := k.Store.View()
		s, wanted := k.windowPolicy(k.volume)
		to, writable := windowTarget(view, s)
		if !wanted || !writable {
			return nil
		}
		var err error
		delay := windowPollInterval
		if w, open := openWindow(view, k.volume); open {
			run := &windowRun{term: k.term, window: w, problem: w.Problem, recorded: k.Store.Now()}
			if err = run.follow(ctx); run.last.Gap { // a gap that keeps recurring must not cause a base backup every second
				if k.Store.Now().Sub(w.Began) > time.Hour {
					gaps = 0
				}
				delay, gaps = backoff.Delay(time.Second, failureBackoff, gaps), gaps+1
			}
		} else if stamp, ready := k.newStamp(view, s); ready {
			err = k.beginWindow(ctx, continuous.Window{Volume: k.volume, Target: to.Name, Stamp: stamp, Slot: true})
			if err == nil {
				err = k.forgetSlots(ctx, k.volume) // the new window takes the slot over
			}
		}
		if err := cmp.Or(err, sleep.For(ctx, delay)); err != nil {
			return err
		}
	}
}

// newStamp returns the identity of the data for a new window, or false if the data is not ready for one.
func (k *windowWorker) newStamp(view *store.View, s target) (swarm.VolumeStamp, bool) {
	task, healthy := healthyTask(view, s, k.Store.Now())
	stamp, known := servedStamp(view, k.volume, task)
	return stamp, healthy && known && task.Status.Incomplete == ""
}

// servedStamp returns the identity of the data that a task serves, or false while a restore in place changes it.
func servedStamp(view *store.View, volume swarm.VolumeID, task swarm.Task) (swarm.VolumeStamp, bool) {
	stamp := recordOn(view, volume, task.Node).Stamp
	return stamp, stamp.UID != "" || !isRestoring(view, volume)
}

// windowRun is the state of an open window that is not stored. One goroutine uses it.
type windowRun struct {
	*term
	window continuous.Window // as last read

	upload  *logUpload // nil between attempts
	source  logSource  // of the last attempt
	retryAt time.Time

	baseFailures int
	baseErr      error
	baseRetryAt  time.Time

	problem   string        // for the record
	explained time.Time     // when problem was set
	failing   time.Time     // since when uploads have failed, or zero
	grace     time.Duration // of that kind of failure

	last     continuous.Progress // its Stored is the sum since the last write
	skew     continuous.Skew     // measured since the last write; Since is zero if there was no report
	recorded time.Time           // the last write
}

// follow uploads to the window until that has ended, or its policy or target is gone.
func (r *windowRun) follow(ctx context.Context) error {
	defer r.stopUpload()
	for {
		view := r.Store.View()
		w, exists := view.Window(r.window.Volume, r.window.ID)
		if !exists || w.Ending != continuous.Open {
			return nil
		}
		r.window = w
		s, wanted := r.windowPolicy(w.Volume)
		to, writable := windowTarget(view, s)
		r.receive()
		if !wanted || !writable {
			return r.record(ctx)
		}
		if ending, why := r.ending(view, s, to); ending != continuous.Open {
			return errors.Join(r.record(ctx), r.endWindow(ctx, w, ending, why))
		}
		r.keepUploading(ctx, view, s, to)
		r.keepBases(s)
		if r.recordDue() {
			if err := r.record(ctx); err != nil && ctx.Err() == nil { // the upload goes on
				r.Log.Warn("failed to record a recovery window; will retry", "volume", w.Volume, "err", err)
			}
		}
		if err := sleep.For(ctx, windowPollInterval); err != nil {
			return err
		}
	}
}

// ending returns why the window cannot go on, if it cannot.
func (r *windowRun) ending(view *store.View, s target, to swarm.BackupTarget) (_ continuous.Ending, problem string) {
	w := r.window
	cluster, _ := view.Cluster()
	task, healthy := windowReplica(view, s)
	stamp, known := servedStamp(view, w.Volume, task)
	sameData := stamp.UID == w.Stamp.UID && stamp.Generation == w.Stamp.Generation && stamp.Since.Equal(w.Stamp.Since)
	switch {
	case w.Target != to.Name, w.Epoch != cluster.Epoch, healthy && known && !sameData:
		return continuous.Replaced, ""
	case r.last.Gap:
		return continuous.Gap, r.last.Problem
	case w.Damage != "": // a new base backup depends on nothing that the bucket has lost
		return continuous.Gap, w.Damage
	}
	return continuous.Open, ""
}

// keepUploading starts the upload on the healthy replica. A replica that drains or fails its health check may
// still commit, so its upload goes on until the container ends or another replica is healthy.
func (r *windowRun) keepUploading(ctx context.Context, view *store.View, s target, to swarm.BackupTarget) {
	task, healthy := windowReplica(view, s)
	if source := (logSource{task.ID, task.Node, to.Credential, fmt.Sprint(to.Location)}); healthy && source != r.source {
		r.stopUpload()
		r.source, r.retryAt, r.explained = source, time.Time{}, time.Time{}
	}
	switch {
	case r.upload != nil:
	case !healthy && !slices.ContainsFunc(view.Tasks(s.service.Stack()), s.covers): // nothing can commit
		r.problem, r.failing = "", time.Time{}
	case !healthy:
		r.fail(fmt.Errorf("service %s has no healthy replica; see `gitswarm ps %[1]s`", s.service), startGrace)
	case r.window.Stamp.UID == "":
		r.fail(errors.New("the volume is not stored on its node; use a volume without driver options, or set continuous: false"), problemGrace)
	case !r.Store.Now().Before(r.retryAt):
		r.upload = r.startUpload(ctx, r.window, s, r.source)
	}
}

func (r *windowRun) stopUpload() {
	if r.upload != nil {
		r.upload.stop()
		r.upload = nil
	}
}

// receive takes in what the node has reported, and the end of the upload.
func (r *windowRun) receive() {
	for r.upload != nil {
		var report logReport
		select {
		case report = <-r.upload.reports:
		default:
			if r.Store.Now().Sub(r.upload.heard) < silenceTimeout {
				return
			}
			report.err = fmt.Errorf("the node has reported no progress for %s", silenceTimeout)
		}
		if report.err == nil {
			r.progress(report)
			continue
		}
		r.stopUpload()
		r.fail(report.err, problemGrace)
		r.retryAt = r.Store.Now().Add(time.Second)
		if r.Store.Now().Sub(r.failing) > problemGrace {
			r.retryAt = r.Store.Now().Add(uploadBackoff)
			if s, _ := r.windowPolicy(r.window.Volume); s.optionalLog && r.window.Server == (continuous.Server{}) {
				r.retryAt = r.Store.Now().Add(refusedBackoff)
			}
		}
	}
}

func (r *windowRun) progress(report logReport) {
	if report.Gap { // the rest of it may be about another server's log
		r.last.Gap, r.last.Problem = true, report.Problem
		return
	}
	report.Uploaded, report.Stored = r.last.Uploaded.Max(report.Uploaded), r.last.Stored+report.Stored
	r.last, r.upload.heard, r.upload.works = report.Progress, report.received, report.Problem == ""
	// A report's delay only ever makes the database's clock seem further behind.
	if ahead := report.Now.Sub(report.received); r.skew.Since.IsZero() {
		r.skew = continuous.Skew{Since: report.received, Ahead: ahead}
	} else {
		r.skew.Ahead = max(r.skew.Ahead, ahead)
	}
	switch {
	case report.Problem != "":
		r.fail(errors.New(report.Problem), problemGrace)
	case r.baseErr != nil:
		r.fail(r.baseErr, problemGrace)
	case report.received.Sub(r.upload.began) >= settleTime:
		r.problem, r.failing = "", time.Time{}
	}
}

// fail notes that uploads fail, which becomes the window's Problem once it has lasted.
func (r *windowRun) fail(err error, grace time.Duration) {
	now := r.Store.Now()
	if r.failing.IsZero() || grace != r.grace {
		r.failing, r.grace = now, grace
	}
	if now.Sub(r.failing) >= grace && (r.problem == "" || now.Sub(r.explained) >= problemInterval) {
		r.problem, r.explained = status.HostNames(r.Store.View().Nodes()).Replace(err.Error()), now
	}
}

// recordDue reports whether there is news that cannot wait, or it is time to record the progress.
func (r *windowRun) recordDue() bool {
	old, next := r.window, r.window
	r.apply(&next)
	oldBase, _ := old.BaseFor(old.Uploaded.Time)
	nextBase, _ := next.BaseFor(next.Uploaded.Time)
	urgent := next.Server != old.Server || nextBase.ID != oldBase.ID || next.Problem != old.Problem
	return urgent || r.Store.Now().Sub(r.recorded) >= progressInterval
}

func (r *windowRun) record(ctx context.Context) error {
	err := r.backupTargets().UpdateWindow(ctx, r.window, r.apply)
	if err == nil {
		r.recorded, r.last.Stored, r.skew = r.Store.Now(), 0, continuous.Skew{}
	}
	return err
}

// apply adds what was reported to a record.
func (r *windowRun) apply(w *continuous.Window) {
	if w.Ending != continuous.Open {
		return
	}
	w.Server, w.Uploaded, w.Problem = cmp.Or(w.Server, r.last.Server), w.Uploaded.Max(r.last.Uploaded), r.problem
	w.Size += r.last.Stored
	if r.skew.Since.IsZero() {
		return
	}
	w.Warning = r.last.Warning
	if known := w.DatabaseTime(r.skew.Since).Sub(r.skew.Since); (r.skew.Ahead - known).Abs() > skewTolerance {
		if len(w.Skews) == 0 && !w.Uploaded.Time.IsZero() && len(w.Bases) > 0 { // the first entry also applies to earlier times
			w.Skews = []continuous.Skew{{Since: w.Began}}
		}
		w.Skews = slices.Concat(w.Skews[max(len(w.Skews)-maxSkews+1, 0):], []continuous.Skew{r.skew})
	}
}
