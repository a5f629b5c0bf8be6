package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file fills and verifies the staged copy of a restore or drill. None of it touches the
// volume's data, and a new leader does not resume it. See restore_switch.go for what follows.

const (
	verifyTime    = 5 * time.Second // how long the service must stay healthy on the restored data
	verifyTimeout = time.Hour       // for the verify command

	spacePollInterval = 2 * time.Second
	minFreeSpace      = 64 << 20 // bytes that a staged copy leaves for the node's other volumes
)

// stage runs the phases before the switch. If it returns nil, the record has moved past them.
func (t *term) stage(ctx context.Context, job *restoreJob) error {
	ctx, cancel := context.WithTimeoutCause(ctx, restoreTimeout, errRestoreTimeout)
	defer cancel()
	if job.Staging.Undo != "" {
		return t.stageUndo(ctx, job)
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	free, err := t.checkSpace(ctx, job)
	if err != nil {
		return environmentError{err}
	}
	watched := job.Restore // read here, because the steps modify job
	reserve := min(minFreeSpace, free/10)
	if job.Staging.Automatic || job.Staging.Seed != "" {
		reserve = free / 2
	}
	t.jobs.Go(func() { stop(t.watchSpace(ctx, watched, reserve)) })

	drill, seeded, verifies := job.Staging.Drill, job.Staging.Seed != "", !job.Staging.SkipVerify
	isDatabaseArchive := job.backup.Files && job.database() != ""
	mayStartServer, getsClients := verifies || seeded, !drill || job.Staging.Open
	databaseFiles := isDatabaseArchive && mayStartServer && getsClients
	checksDatabase := databaseFiles && !drill && verifies
	mayPredateUpgrade := job.service.Image.Database == swarm.Postgres && job.Staging.Window == ""
	for _, step := range []struct {
		phase  swarm.RestorePhase
		needed bool
		run    func(context.Context, *restoreJob) error
	}{
		{swarm.RestorePreparing, true, t.prepare},
		{swarm.RestorePreparing, checksDatabase && (t.fromElsewhere(job) || mayPredateUpgrade), t.expectDatabase},
		{swarm.RestorePreparing, databaseFiles && t.foreign(job), t.adoptFiles},
		{swarm.RestorePreparing, databaseFiles && !t.foreign(job), t.testLogin},
		{swarm.RestoreHolding, !drill, t.stopVolume},
		{swarm.RestoreLoading, !job.backup.Files, t.load},
		{swarm.RestoreLoading, job.directories != nil, t.completeStaged},
		{swarm.RestoreLoading, databaseFiles, t.keepLogin},
		{swarm.RestoreVerifying, job.Staging.Open, t.serve}, // ends only with an error
		{swarm.RestoreVerifying, verifies, t.verifyMigrated},
		{swarm.RestoreVerifying, drill && seeded && job.service.Backup.Mask != nil, t.mask},
		{swarm.RestoreVerifying, drill && seeded, t.keepSeed},
	} {
		if !step.needed {
			continue
		}
		if err := t.enter(ctx, job, step.phase); err != nil {
			return err
		}
		if err := step.run(ctx, job); err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
	}
	if drill {
		if job.Staging.SkipVerify {
			job.Staging.Output = "the files are intact; the service was not started"
		}
		return t.enter(ctx, job, swarm.RestoreResuming)
	}
	return t.enter(ctx, job, swarm.RestoreSwitching)
}

// fromElsewhere reports whether a job reads the data of another cluster or another volume.
func (t *term) fromElsewhere(job *restoreJob) bool { return t.foreign(job) || job.Staging.Source != "" }

// enter records the next phase of a job.
func (t *term) enter(ctx context.Context, job *restoreJob, phase swarm.RestorePhase) error {
	if job.Phase == phase {
		return nil
	}
	if err := t.awaitSet(ctx, job, phase); err != nil {
		return err
	}
	job.Phase = phase
	err := t.putRestore(ctx, job.Restore)
	if movedWithSet := job.Staging.Set != "" && phase == swarm.RestoreSwitching && errors.Is(err, store.ErrStale); err != nil && !movedWithSet {
		return environmentError{err}
	}
	return nil
}

// measureSpace returns how many bytes the staged copy is expected to need, and how many its node has
// free. Archives are compressed and dumps have no indexes, so the volume's current size is the
// better estimate, unless it is out of proportion to the backup.
func (t *term) measureSpace(ctx context.Context, job *restoreJob) (need, free int64, err error) {
	meter := t.extensions().volumes
	if meter == nil {
		return 0, 0, nil
	}
	size, free, err := meter.MeasureVolume(ctx, job.To, job.Volume)
	if preparesSeed(job.Restore) { // it may take only half of the free space, and must never fill production's disk
		if home := volumeNode(t.Store.View(), job.Volume); home != job.To && nodeReady(t.Store.View(), home) {
			size, _, _ = meter.MeasureVolume(ctx, home, job.Volume) // without it, the backup's size has to do
		}
		return 2*max(job.backup.Size, size) + minFreeSpace, free, err
	}
	if job.Staging.Automatic { // it can afford to be cautious
		need = max(job.backup.Size, size)
	} else {
		need = max(job.backup.Size, min(size, 3*job.backup.Size))
	}
	return need + need/20, free, err
}

// checkSpace returns the free space on the job's node, or an error if the staged copy is unlikely
// to fit, even after an automatic drill has made way.
func (t *term) checkSpace(ctx context.Context, job *restoreJob) (free int64, err error) {
	err = retryFor(ctx, stopTimeout, func() error {
		yielding := slices.ContainsFunc(t.Store.View().Restores(), func(r swarm.Restore) bool {
			return r.Staging.Automatic && r.To == job.To && !job.Staging.Automatic
		})
		var need int64
		if need, free, err = t.measureSpace(ctx, job); err != nil {
			return finalError{fmt.Errorf("%w; if the node is lost, try again once `gitswarm node ls` shows it as down", err)}
		}
		if err := lowOnSpace(t.Store.View(), job.Restore); err != nil {
			return finalError{err}
		}
		if free >= need {
			return nil
		}
		err = noRoom(job.Restore, fmt.Sprintf("node %s has %s free, but the restored copy needs about %s",
			hostname(t.Store.View(), job.To), bytesize.Text(free), bytesize.Text(need)))
		if yielding {
			return err
		}
		return finalError{err}
	})
	return free, err
}

// noRoom returns the error of a restore whose node lacks disk space.
func noRoom(r swarm.Restore, text string) error {
	if text += "; free some space there"; r.Staging.Seed == "" {
		text += "; a restore can also use another node, with --node"
	}
	return roomError{publicError{text: text}}
}

// lowOnSpace returns an error if r prepares or copies a seed on a node that is low on disk space.
func lowOnSpace(view *store.View, r swarm.Restore) error {
	if node, _ := view.Node(r.To); r.Staging.Seed != "" && node.Description.LowSpace != "" {
		return noRoom(r, fmt.Sprintf("not enough disk space: node %s is low on space", hostname(view, r.To)))
	}
	return nil
}

// watchSpace returns an error once a node has less than the given number of bytes free, and nil
// when ctx is done.
func (t *term) watchSpace(ctx context.Context, r swarm.Restore, least int64) error {
	meter := t.extensions().volumes
	for sleep.For(ctx, spacePollInterval) == nil {
		if err := lowOnSpace(t.Store.View(), r); err != nil {
			return environmentError{err}
		}
		if meter == nil {
			continue
		}
		// Measuring a volume that does not exist avoids a walk over the files.
		if _, free, err := meter.MeasureVolume(ctx, r.To, r.StagedVolume()+"-none"); err == nil && free < least {
			return environmentError{noRoom(r, fmt.Sprintf("node %s ran out of space for the restored copy", hostname(t.Store.View(), r.To)))}
		}
	}
	return nil
}

// prepare does everything that can fail while the service still runs.
func (t *term) prepare(ctx context.Context, job *restoreJob) error {
	// Lost files come back even without their service's image: no task needs it, and nothing stops.
	if !job.backup.Files || !job.Staging.SkipVerify || !job.Staging.OnlyIfLost || job.Staging.Window != "" {
		if err := t.tasks().PullImage(ctx, job.To, job.service); err != nil {
			return environmentError{fmt.Errorf("pull the image of %s: %w", job.Service, err)}
		}
	}
	var err error
	switch view := t.Store.View(); {
	case job.copiesSeed:
		err = t.copySeed(ctx, job)
	case job.upload != nil:
		err = t.receiveUpload(ctx, job)
	case job.Staging.Window != "":
		err = t.recoverWindow(ctx, job)
	case job.Staging.Copy != "":
		err = t.unpackCopy(ctx, job)
	case job.backup.Files:
		err = t.unpackBackup(ctx, job.backup, job.To, job.StagedVolume())
	case !job.Staging.Drill && nodeReady(view, job.Node): // otherwise no service is stopped, and reading it once is enough
		err = t.readBackup(ctx, job.backup, io.Discard)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", job.describeSource(), err)
	}
	if job.Staging.Drill {
		return nil
	}
	return t.awaitIdle(ctx, job.Restore)
}

// awaitIdle cancels a running backup of the volume, and waits for it, for any job that has started
// meanwhile, and for the disruption budget.
func (t *term) awaitIdle(ctx context.Context, r swarm.Restore) error {
	return retryFor(ctx, stopTimeout, func() error {
		if backup, running := t.cancelBackup(r.Volume, "by a restore"); running {
			return fmt.Errorf("backup %s did not stop", backup.ID)
		}
		view := t.Store.View()
		if nodeReady(view, r.Node) {
			if err := t.checkNoJobs(view, r.Volume, r.Node); err != nil {
				return err
			}
		}
		return t.checkRestoreBudget(ctx, view, r)
	})
}

// stopVolume stops the tasks that use the volume on reachable nodes.
func (t *term) stopVolume(ctx context.Context, job *restoreJob) error {
	return retryFor(ctx, stopTimeout, func() error { return t.stopAllUsers(ctx, job.Restore) })
}

// stopAllUsers asks the tasks that use a restore's volume to stop. It returns nil once none is left on a
// reachable node.
func (t *term) stopAllUsers(ctx context.Context, r swarm.Restore) error {
	view := t.Store.View()
	budgeted := r.Phase == swarm.RestoreHolding && !r.Staging.OnlyIfLost
	for _, v := range replacedOnReadyNodes(view, r) {
		if free, err := t.stopUsers(ctx, view, r.Volume, v.Node, restoreStopReason, budgeted); !free || err != nil {
			return cmp.Or(err, fmt.Errorf("the tasks that use the volume on %s did not stop", hostname(view, v.Node)))
		}
	}
	return nil
}

// unpackBackup atomically creates a volume on a node from a file backup.
func (t *term) unpackBackup(ctx context.Context, backup swarm.Backup, node swarm.NodeID, into swarm.VolumeID) error {
	if backup.Offsite.Snapshot != "" {
		return t.restoreSnapshot(ctx, backup, node, into)
	}
	return t.pipeBackup(ctx, backup, func(input io.ReadCloser) error { return t.Nodes.UnpackVolume(ctx, node, into, input, backup.Tree) })
}

// startServer starts the service on the staged copy, and returns the variables for its built-in commands.
func (t *term) startServer(ctx context.Context, job *restoreJob) (_ swarm.TaskID, env []string, _ error) {
	policy, settle := job.service.Backup, minHealthyTime
	if policy.Type != "" || job.exits {
		settle = 0
	}
	env, err := t.databaseEnv(ctx, policy.Type, job.service.Task)
	if err != nil {
		return "", nil, environmentError{err}
	}
	task, err := t.startTask(ctx, job, settle)
	if err == nil && (job.Staging.Automatic || preparesSeed(job.Restore)) && policy.Type != "" {
		err = t.command(ctx, swarm.ExecRequest{Task: task, Args: dbdump.Connect(policy.Type), Env: env}, nil, io.Discard)
	}
	return task, env, err
}

// load starts the service on the empty staged copy and pipes the dump to its restore command.
func (t *term) load(ctx context.Context, job *restoreJob) error {
	policy := job.service.Backup
	task, env, err := t.startServer(ctx, job)
	if err != nil {
		return fmt.Errorf("the service did not start on an empty volume: %w", startError{err})
	}
	compact := func(args []string) { // a seed that is not compact still works
		if becomesSeed := preparesSeed(job.Restore) && policy.Mask == nil; becomesSeed && args != nil {
			_ = t.command(ctx, swarm.ExecRequest{Task: task, Args: args, Env: env}, nil, io.Discard)
		}
	}
	before, after := dbdump.Compact(policy.Type)
	compact(before)
	request := swarm.ExecRequest{Task: task, Args: policy.Restore, Env: env, ReadsAll: true}
	if policy.Type != "" {
		request.Env = append(request.Env, t.restoreEnv(job)...)
	}
	if err := t.pipeBackup(ctx, job.backup, func(input io.ReadCloser) error { return t.command(ctx, request, input, io.Discard) }); err != nil {
		return fmt.Errorf("the restore command failed: %w", err)
	}
	compact(after)
	if err := t.removeUpload(ctx, job.Restore); err != nil {
		return environmentError{err}
	}
	if err := t.checkUploadArrived(ctx, job, task); err != nil {
		return err
	}
	if job.Staging.Open && policy.Type != "" { // serve reports a failure
		_ = t.command(ctx, swarm.ExecRequest{Task: task, Args: dbdump.PauseJobs(policy.Type), Env: env}, nil, io.Discard)
	}
	ended, err := t.stopTask(ctx, task)
	if killed := ended.Exit != nil && *ended.Exit == exitKilled; err == nil && killed && policy.Type != "" && !job.exits {
		return fmt.Errorf("the server was killed before it had saved the restored data; raise stop_grace_period of %s", job.Service)
	}
	if err != nil {
		return err
	}
	return t.checkLoaded(ctx, job)
}

// restores reports whether a mount of the job's service, which may be nil, is the volume being restored.
func (job *restoreJob) restores(mount *swarm.Mount) bool {
	return mount != nil && mount.Kind == swarm.MountVolume && swarm.NewVolumeID(job.Service.Stack(), mount.Source) == job.Volume
}

// checkLoaded returns an error if a dump was loaded into other storage than the staged copy, which would
// then replace the volume with nothing. That can happen only if the image's VOLUMEs lie elsewhere.
func (t *term) checkLoaded(ctx context.Context, job *restoreJob) error {
	declared := job.service.Image.Volumes
	at := slices.IndexFunc(declared, func(dir string) bool { return !job.restores(job.service.Task.StorageOf(dir).Mount) })
	meter := t.extensions().volumes
	if meter == nil || at < 0 || job.backup.Size == 0 {
		return nil
	}
	switch size, _, err := meter.MeasureVolume(ctx, job.To, job.StagedVolume()); {
	case err != nil:
		return environmentError{err}
	case size == 0:
		return fmt.Errorf("the restore command wrote nothing to the volume; the image keeps its data in %s, so mount the volume there", declared[at])
	}
	return nil
}

// pipeBackup calls use with a reader for a backup. It succeeds only if all of the backup was read
// and found intact.
func (t *term) pipeBackup(ctx context.Context, backup swarm.Backup, use func(io.ReadCloser) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	input, content := io.Pipe()
	var reading errgroup.Group
	reading.Go(func() error {
		err := t.readBackup(ctx, backup, content)
		content.CloseWithError(err)
		return err
	})
	err := use(input)
	input.Close()
	if err != nil {
		cancel()
	}
	return cmp.Or(err, reading.Wait())
}

// verify starts the service on the staged copy, as it will start after the switch, and runs the
// verify command in it. Some servers read their files only when they start.
func (t *term) verify(ctx context.Context, job *restoreJob) error {
	policy, settle := *job.service.Backup, verifyTime
	run := *job
	run.Staging.Automatic = job.verifiedLightly()
	if run.Staging.Automatic && policy.Type != "" { // in place of the health check; see runs.RestoreSpec
		policy.Verify.Command = dbdump.Connect(policy.Type)
	}
	if job.exits {
		if settle = 0; len(policy.Verify.Command) == 0 {
			return nil
		}
	}
	task, err := t.startTask(ctx, &run, settle)
	if errors.Is(err, errCompleted) && job.service.Restart.Condition != swarm.RestartAny && job.service.Task.Health == nil && len(policy.Verify.Command) == 0 {
		return nil // the service is allowed to finish
	}
	if err != nil {
		return fmt.Errorf("the service did not start on the restored data: %w", err)
	}
	if len(policy.Verify.Command) > 0 {
		limited, cancel := context.WithTimeout(ctx, verifyTimeout)
		defer cancel()
		env, err := t.databaseEnv(ctx, policy.Type, job.service.Task)
		if err != nil {
			return environmentError{err}
		}
		output := lastLine{limit: 200}
		err = t.command(limited, swarm.ExecRequest{Task: task, Args: policy.Verify.Command, Env: env}, nil, &output)
		if job.Staging.Output = output.String(); err != nil {
			return fmt.Errorf("the verify command failed: %w", cmp.Or(limited.Err(), err))
		}
	}
	_, err = t.stopTask(ctx, task)
	return err
}

// lastLine is an io.Writer that keeps the end of what is written to it.
type lastLine struct {
	limit int // bytes
	tail  []byte
}

// Write implements io.Writer.
func (l *lastLine) Write(p []byte) (int, error) {
	l.tail = append(l.tail, p...)
	l.tail = slices.Delete(l.tail, 0, max(0, len(l.tail)-l.limit))
	return len(p), nil
}

// String returns the last line that is not empty.
func (l *lastLine) String() string {
	text := strings.TrimSpace(strings.ToValidUTF8(string(l.tail), ""))
	return strings.TrimSpace(text[strings.LastIndexByte(text, '\n')+1:])
}
