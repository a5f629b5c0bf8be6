package volumebackup

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/archive"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/manager/internal/backuptarget"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file has a node upload a window's log and its base backups.

// minLogPerBase is how much log must follow a base backup before its size alone asks for another.
const minLogPerBase = 1 << 30

// logSource is what an upload depends on. If any of it changes, the upload starts again.
type logSource struct {
	task       swarm.TaskID
	node       swarm.NodeID
	credential swarm.Digest
	location   string // a swarm.Bucket, which is not comparable
}

// logUpload is one call of swarm.UploadLog. A base backup runs only within one, because the log that makes it
// consistent must be from the same server.
type logUpload struct {
	spawn   func(work func(context.Context)) // runs work until stop
	stop    func()                           // cancels the work and waits for it
	reports chan logReport

	began, heard time.Time
	works        bool       // according to the last report
	base         chan error // for the result of the running base backup, or nil
}

// logReport is a node's report, or the error that ended the call.
type logReport struct {
	continuous.Progress
	received time.Time
	err      error
}

func (t *term) startUpload(ctx context.Context, w continuous.Window, s target, from logSource) *logUpload {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	u := &logUpload{
		spawn: func(work func(context.Context)) { group.Go(func() { work(ctx) }) },
		stop:  func() { cancel(); group.Wait() },
		began: t.Store.Now(), heard: t.Store.Now(),
		reports: make(chan logReport, 100), // so that a slow Raft write does not hold up the node
	}
	send := func(report logReport) {
		select {
		case u.reports <- report:
		case <-ctx.Done():
		}
	}
	u.spawn(func(ctx context.Context) {
		client, err := t.openForWriting(ctx, w.Target)
		if err == nil {
			defer client.Close()
			_, err = t.callWindow(ctx, client, swarm.UploadLog, w, s, from, func(line []byte) error {
				report := logReport{received: t.Store.Now()}
				if err := json.Unmarshal(line, &report.Progress); err != nil || !report.Gap && !archive.Supports(report.Server) {
					return errors.New("the node sent an invalid report")
				}
				send(report)
				return nil
			})
		}
		send(logReport{err: cmp.Or(err, errors.New("the upload of the log ended"))})
	})
	return u
}

// callWindow sends a request about a window to the database's node, and passes each line of its output to read.
func (t *term) callWindow(ctx context.Context, client *offsite.Target, task swarm.OffsiteTask, w continuous.Window,
	s target, from logSource, read func(line []byte) error,
) (response swarm.OffsiteResponse, err error) {
	request := swarm.OffsiteRequest{Task: task, Backup: swarm.Backup{Volume: w.Volume}}
	request.Exec = &swarm.ExecRequest{Task: from.task, Args: dbdump.Continuous(), Whole: true}
	if request.Exec.Env, err = t.databaseEnv(ctx, swarm.Postgres, s.spec.Task); err != nil {
		return response, err
	}
	if request.Window, err = json.Marshal(w); err != nil {
		return response, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	output, to := io.Pipe()
	var call sync.WaitGroup
	call.Go(func() {
		var err error
		response, err = t.callOffsite(ctx, client, from.node, request, to)
		to.CloseWithError(err)
	})
	lines := bufio.NewScanner(output)
	for err == nil && lines.Scan() {
		err = read(lines.Bytes())
	}
	cancel()
	output.Close()
	call.Wait()
	return response, cmp.Or(err, lines.Err())
}

// keepBases collects the result of the running base backup, or starts one that is due.
func (r *windowRun) keepBases(s target) {
	u, w, now := r.upload, r.window, r.Store.Now()
	w.Uploaded = w.Uploaded.Max(r.last.Uploaded)
	switch {
	case u == nil:
	case u.base != nil:
		select {
		case r.baseErr = <-u.base:
			if u.base = nil; r.baseErr == nil {
				r.baseFailures, r.baseRetryAt = 0, time.Time{}
			} else {
				r.baseRetryAt = now.Add(backoff.Delay(5*time.Second, time.Hour, r.baseFailures-1))
			}
		default:
		}
	case !u.works || w.Server.System == "" || now.Before(r.baseRetryAt):
	case baseDue(w, schedule{s.policy, cron.NextBehind(r.Store.Behind())}, now):
		// One that the end of the upload interrupts has no result, so it counts as failed from the start.
		r.baseRetryAt = now.Add(backoff.Delay(5*time.Second, time.Hour, r.baseFailures))
		r.baseFailures++
		result, from := make(chan error, 1), r.source
		u.base = result
		u.spawn(func(ctx context.Context) { result <- r.takeBase(ctx, w, s, from) })
	}
}

// baseDue reports whether a window needs a base backup: its first, a scheduled one, one that shortens the
// replay of much log, or one without which retention could never delete any log.
func baseDue(w continuous.Window, plan schedule, now time.Time) bool {
	if len(w.Bases) == 0 {
		return true
	}
	last := w.Bases[len(w.Bases)-1]
	began := timeOfID(last.ID)
	next := plan.next(began)
	scheduled := !next.IsZero() && !next.After(now)
	muchLog := int64(w.Uploaded.LSN-last.End.LSN) > max(minLogPerBase, 2*last.Size)
	return scheduled || muchLog || now.Sub(began) > max(plan.policy.Continuous, 24*time.Hour)
}

// takeBase has the node upload a base backup, and adds it to the catalog and then to the record.
func (t *term) takeBase(ctx context.Context, w continuous.Window, s target, from logSource) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("take a base backup: %w", err)
		}
	}()
	limit := cmp.Or(s.policy.Timeout, backupTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("timed out after %s; raise timeout: in x-gitswarm.backup", limit))
	defer cancel()
	client, err := t.openForWriting(ctx, w.Target)
	if err != nil {
		return err
	}
	defer client.Close()
	id := swarm.NewBackupID(t.Store.Now())
	if n := len(w.Bases); n > 0 { // IDs rise even if the clock is set back
		id = max(id, swarm.NewBackupID(timeOfID(w.Bases[n-1].ID).Add(time.Second)))
	}
	var base continuous.Base
	w.Bases = backuptarget.WithBases(w.Bases, continuous.Base{ID: id})
	response, err := t.callWindow(ctx, client, swarm.UploadBase, w, s, from, func(line []byte) error { return json.Unmarshal(line, &base) })
	switch {
	case err != nil:
		return cmp.Or(context.Cause(ctx), err)
	case base.ID != id || base.End.Time.IsZero():
		return errors.New("the node did not describe it")
	}
	return t.addBase(ctx, client, w, base, response.Stored)
}

func (t *term) addBase(ctx context.Context, client *offsite.Target, w continuous.Window, base continuous.Base, stored int64) error {
	err := archive.PutManifest(ctx, client, w, base)
	if err == nil {
		err = t.backupTargets().UpdateWindow(ctx, w, func(w *continuous.Window) {
			if w.Ending == continuous.Open {
				w.Bases, w.Size = backuptarget.WithBases(w.Bases, base), w.Size+stored
			}
		})
	}
	// The manifest would bring back a window that was removed meanwhile. The removal has also canceled ctx.
	current, exists := t.Store.View().Window(w.Volume, w.ID)
	if emptied := current.Ending != continuous.Open && len(current.Bases) == 0; !exists || emptied {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), connectTimeout)
		defer cancel()
		return client.Delete(ctx, archive.ManifestKey(w, base.ID))
	}
	return err
}
