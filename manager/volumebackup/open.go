package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// An open copy is a drill that stays up for a user's command instead of being verified. It lives only as long
// as its client and this leader, and ends like a drill that was canceled.

// maxOpenCopies limits the open copies of a volume, each of which needs the memory and disk space of its service.
const maxOpenCopies = 4

// unmountedPath is where a copy is opened that no service mounts.
const unmountedPath = "/copy"

var defaultShell = []string{"sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"}

// openCopy implements control.ScratchCopy.
type openCopy struct {
	term    *term
	restore swarm.Restore // as it began
	source  string        // names the copy in a sentence

	// The task that takes the user's command, with the default command. It is sent once.
	ready chan readyCopy

	// The context ends with the copy. Its cause is errClosed unless something else ended the copy first.
	ctx context.Context
	end context.CancelCauseFunc
}

type readyCopy struct {
	client  swarm.ExecRequest
	warning string
	place   string // the path of the files, and the service in whose container they are
}

var errClosed = errors.New("it was closed")

// OpenCopy starts loading a copy of a volume's data, next to its service. The default is the newest backup,
// or else the data that was set aside last. Only Volume, Copy and Point of the request count. The caller must
// remove the result.
func (m *Controller) OpenCopy(ctx context.Context, request control.RestoreRequest, by string) (control.ScratchCopy, error) {
	var opened *openCopy
	list, err := m.candidates(ctx, request)
	if err == nil {
		// If the wait ended early, the copy would never be removed.
		err = m.runOnLeader(context.WithoutCancel(ctx), func(ctx context.Context, t *term) error {
			view := t.Store.View()
			job, err := t.planOpen(ctx, view, chooser{view, request, list})
			if err != nil {
				return err
			}
			job.By = by
			opened = &openCopy{term: t, restore: job.Restore, source: job.describeSource(), ready: make(chan readyCopy, 1)}
			opened.ctx, opened.end = context.WithCancelCause(ctx)
			t.restores.open.Store(job.Key(), opened)
			if err = t.launch(ctx, job); err != nil {
				t.endOpen(job.Restore)
			}
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("open volume %s: %w", m.Store.View().VolumeName(request.Volume).Shown(), err)
	}
	return opened, nil
}

func (t *term) planOpen(ctx context.Context, view *store.View, choice chooser) (job restoreJob, err error) {
	volume := choice.request.Volume
	others := slices.DeleteFunc(view.RestoresOf(volume), func(r swarm.Restore) bool { return !r.Staging.Open || r.Phase >= swarm.RestoreDone })
	switch {
	case !t.Store.Speaks(swarm.ChangeLevel):
		return job, errOlderManagers
	case len(others) >= maxOpenCopies:
		return job, fmt.Errorf("%d copies of it are open already; end one of those commands first", len(others))
	}
	from, err := choice.copyFor("")
	if aside, exists := choice.list.ForUndo(); exists && isNone(err) && choice.request.Copy == "" {
		from, err = choice.find(aside.ID)
	}
	if err = cmp.Or(checkIdle(view, volume), err); err != nil {
		return job, err
	}
	s, err := t.openTarget(ctx, view, volume, asBackup(from))
	if err != nil {
		return job, err
	}
	if job, err = t.newDrill(ctx, view, s, asBackup(from)); err != nil {
		return job, err
	}
	job.Staging.Open, job.Staging.SkipVerify = true, false
	if from.Kind != copies.Backup && from.Kind != copies.Window {
		job.Node = from.Node // the files need not cross the network
	}
	if err := t.readFrom(view, &job, from, choice.request.Point); err != nil {
		return job, err
	}
	return job, t.place(ctx, view, &job)
}

// openTarget returns the service in whose container a copy is opened. Files that no service mounts, such as
// those of a volume that left the Compose file, borrow the image of one.
func (t *term) openTarget(ctx context.Context, view *store.View, volume swarm.VolumeID, backup swarm.Backup) (target, error) {
	s, unmounted := t.restoreTarget(ctx, view, volume, backup)
	record, found := view.Stack(view.VolumeOwner(volume))
	if unmounted == nil || !backup.Files || !found {
		return s, unmounted
	}
	stack, err := t.contents(ctx, status.Target(record).Content)
	if stack == nil || len(stack.Services) == 0 {
		return s, cmp.Or(err, unmounted)
	}
	service := stack.Services[max(0, slices.IndexFunc(stack.Services, func(s swarm.Service) bool {
		return s.Name == backup.Service.Name() || strings.HasPrefix(string(volume), string(swarm.NewServiceID(record.Name, s.Name))+".")
	}))]
	service.Task.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: string(volume), Target: unmountedPath, NoCopy: true}}
	service.Task.WorkingDir, service.Image.Ports = unmountedPath, nil
	return target{volume: volume, service: swarm.NewServiceID(record.Name, service.Name), mounted: true, spec: service}, nil
}

// serve starts the task of an open copy, and returns when that has ended. Only a database is started.
// Any other program might act on the data, as a worker does, and is not needed to read files.
func (t *term) serve(ctx context.Context, job *restoreJob) error {
	kind := job.database()
	start := t.startCommandHost
	if kind != "" || !job.backup.Files {
		start = func(ctx context.Context, job *restoreJob) (swarm.TaskID, error) { return t.startTask(ctx, job, 0) }
	}
	task, err := start(ctx, job)
	if err != nil {
		return fmt.Errorf("the service did not start on the copy: %w", err)
	}
	ready := readyCopy{client: swarm.ExecRequest{Task: task, Args: defaultShell}, place: "in a container of " + string(job.Service)}
	if mount := mountOf(job.Service.Stack(), job.service, job.Volume); mount.Target != "" {
		ready.place = "at " + mount.Target + " " + ready.place
	}
	if kind != "" && !job.exits {
		env, err := t.databaseEnv(ctx, kind, job.service.Task)
		if err == nil {
			err = t.command(ctx, swarm.ExecRequest{Task: task, Args: dbdump.PauseJobs(kind), Env: env}, nil, io.Discard)
		}
		if err != nil {
			ready.warning = fmt.Sprintf("warning: cannot connect to the copy's database: %v", err)
		} else {
			ready.client.Args, ready.client.Env = dbdump.Client(kind), env
		}
	}
	if opened, found := t.restores.open.Load(job.Key()); found {
		opened.(*openCopy).ready <- ready
	}
	for {
		if current, found := t.Store.View().Task(task); !found || !current.Status.State.Live() {
			return fmt.Errorf("the service stopped unexpectedly: %w", exitError(task, current.Status))
		}
		if err := sleep.For(ctx, restorePollInterval); err != nil {
			return err
		}
	}
}

// endOpen reports to the client of an open copy why it has ended.
func (t *term) endOpen(r swarm.Restore) {
	if opened, found := t.restores.open.LoadAndDelete(r.Key()); found {
		opened.(*openCopy).end(errors.New(r.Problem))
	}
}

// abandoned reports whether r is an open copy whose client has left.
func (t *term) abandoned(r swarm.Restore) bool {
	opened, found := t.restores.open.Load(r.Key())
	return found && opened.(*openCopy).ctx.Err() != nil
}

// Await implements control.ScratchCopy.
func (c *openCopy) Await(ctx context.Context, args []string, progress func(string)) (swarm.ExecRequest, error) {
	progress(fmt.Sprintf("opening %s on %s", c.source, hostname(c.term.Store.View(), c.restore.To)))
	select {
	case ready := <-c.ready:
		if ready.warning != "" {
			progress(ready.warning)
		}
		progress("the copy is open " + ready.place + "; it has no network, and is removed when the command ends")
		if len(args) > 0 {
			return swarm.ExecRequest{Task: ready.client.Task, Args: args}, nil
		}
		return ready.client, nil
	case <-c.ctx.Done():
		return swarm.ExecRequest{}, c.failure()
	case <-ctx.Done():
		return swarm.ExecRequest{}, ctx.Err()
	}
}

// Remove implements control.ScratchCopy.
func (c *openCopy) Remove(ctx context.Context) error {
	c.end(errClosed) // see obstacle
	failure := c.failure()
	// The record is deleted after the staged copy. If the wait ends early, the leader goes on.
	for failure == nil && reload(c.term.Store.View(), c.restore).ID != "" && sleep.For(ctx, taskPollInterval) == nil {
	}
	return failure
}

// failure returns why the copy has ended, or nil if its client closed it.
func (c *openCopy) failure() error {
	cause := context.Cause(c.ctx)
	if errors.Is(cause, errClosed) {
		return nil
	}
	if errors.Is(cause, context.Canceled) || errors.Is(cause, store.ErrNotLeader) {
		cause = errors.New("interrupted by a leader change; run the command again")
	}
	return fmt.Errorf("open %s of volume %s: %w", c.source, c.term.Store.View().VolumeName(c.restore.Volume).Shown(), cause)
}
