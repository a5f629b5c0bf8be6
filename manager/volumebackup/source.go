package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/runs"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// transientError is a reason not to start a backup that usually passes within seconds.
type transientError struct{ error }

func (e transientError) Unwrap() error { return e.error }

var errNoVolume = errors.New("no node has the volume; see `gitswarm volume ls`")

// findSource returns the task from which a backup can be taken now, or why there is none. If the
// backup needs no running replica, only the task's Node may be set. While the caller can wait, a
// file backup does not stop a service that is still starting.
func (t *term) findSource(ctx context.Context, view *store.View, s target, now time.Time, canWait bool) (swarm.Task, error) {
	task, healthy := healthyTask(view, s, now)
	replicas := slices.DeleteFunc(view.Tasks(s.service.Stack()), func(task swarm.Task) bool {
		return !s.covers(task) || !nodeReady(view, task.Node)
	})
	// A backup of incomplete data would evict good ones, and become the default for a restore.
	if slices.ContainsFunc(replicas, func(task swarm.Task) bool { return task.Status.Incomplete != "" }) {
		return task, fmt.Errorf("the first start of %s was cut short, so its data may be incomplete; see `gitswarm status %s`", s.service, s.service.Stack())
	}
	if starting := !healthy && len(replicas) > 0; starting && (canWait || s.policy.Dumps()) {
		return task, transientError{fmt.Errorf("service %s, which runs the backup command, must be healthy for at least %s; see `gitswarm ps %[1]s`", s.service, minHealthyTime)}
	}
	if !healthy {
		task.Node = cmp.Or(s.part.Node, volumeNode(view, s.volume))
	}
	if err := checkVolume(view, s.volume, task.Node); err != nil {
		return task, err
	}
	switch {
	case !s.policy.Dumps() && (s.live || s.set != nil && s.set.temporary): // it stops nothing
		return task, nil
	case !s.policy.Dumps():
		return task, cmp.Or(t.checkNoJobs(view, s.volume, task.Node), t.checkBudget(ctx, view, s.volume, task.Node))
	case healthy:
		return task, nil
	case s.spec.Schedule.Line != "" || s.spec.Mode.Job():
		return task, t.checkNoJobs(view, s.volume, task.Node)
	}
	// A one-off task is no substitute here: the command expects the service's server, and a shell
	// pipeline would turn "connection refused" into an empty backup that evicts the good ones.
	return task, fmt.Errorf("service %s, which runs the backup command, is not running; see `gitswarm ps -a %[1]s`", s.service)
}

// volumeNode returns the node that holds a volume, or "". If replicas left copies on several nodes,
// it prefers the copy that was backed up last.
func volumeNode(view *store.View, id swarm.VolumeID) swarm.NodeID {
	kept, _ := placement.VolumesNamed(view, id)
	if len(kept) == 0 {
		return ""
	}
	for _, b := range slices.Backward(view.BackupsOf(id)) {
		if slices.ContainsFunc(kept, func(v swarm.KeptVolume) bool { return v.Node == b.From }) {
			return b.From
		}
	}
	return kept[0].Node
}

// checkVolume returns an error if the copy of a volume on a node cannot be backed up now.
func checkVolume(view *store.View, id swarm.VolumeID, node swarm.NodeID) error {
	volume := recordOn(view, id, node)
	switch _, member := view.Node(node); {
	case node == "":
		return errNoVolume
	case !member:
		return errors.New("the volume is on a node that has left the cluster; see `gitswarm status`")
	case !nodeReady(view, node):
		return fmt.Errorf("node %s, which holds the volume, is unreachable; see `gitswarm status`", hostname(view, node))
	case volume.Fault != "": // a backup of the faulty copy would be mistaken for the real data
		return fmt.Errorf("the volume on %s %s", hostname(view, node), volume.Fault.Describe())
	case view.HoldOn(volume).Relocates():
		return errors.New("the volume is being moved to another node; run `gitswarm volume ls` to see the progress")
	}
	return nil
}

// stopTimeout is how long the tasks that mount a volume may take to stop.
const stopTimeout = 10 * time.Minute

// awaitStopped stops the tasks that mount the volume of a file backup, unless that is a live one.
func (t *term) awaitStopped(ctx context.Context, backup swarm.Backup) error {
	if backup.Live {
		return nil
	}
	for began := time.Now(); ; {
		free, err := t.stopUsers(ctx, t.Store.View(), backup.Volume, backup.From, "volume is being backed up", true)
		if free {
			return nil
		}
		switch waited := time.Since(began); {
		case waited > stopTimeout:
			return errors.Join(fmt.Errorf("the tasks that use the volume did not stop within %s", stopTimeout), err)
		case waited >= waitLimit(err, stopTimeout) && err != nil:
			return err
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return err
		}
	}
}

// awaitRunning blocks until the container of a one-off task runs.
func (t *term) awaitRunning(ctx context.Context, id swarm.TaskID) (swarm.Task, error) {
	for {
		task, exists := t.Store.View().Task(id)
		switch {
		case exists && task.Status.State.Running():
			return task, nil
		case !exists || !task.Status.State.Live():
			return task, fmt.Errorf("task %s, which runs the backup command, did not start: %s", id, cmp.Or(task.Status.Message, "it was removed"))
		}
		if err := sleep.For(ctx, dumpPollInterval); err != nil {
			return task, err
		}
	}
}

// startIdleTask starts a container of a cron job or job that mounts its volumes but does not run
// its program. The caller must pass the task to Runs.EndRun.
func (t *term) startIdleTask(ctx context.Context, service swarm.ServiceID) (swarm.TaskID, error) {
	if t.Runs == nil {
		return "", errors.New("this manager cannot start one-off tasks")
	}
	return t.Runs.StartRun(ctx, control.RunOrder{Service: service, Once: swarm.Once{Waits: true}, Attached: true}, runs.ByBackup)
}

var errEmptyBackup = errors.New("the backup command produced no output; it must write the backup to standard output")

// produce writes the contents of a backup. For a file backup, it returns the digest of the files.
func (t *term) produce(ctx context.Context, backup swarm.Backup, dump *swarm.ExecRequest, to *countingWriter) (files swarm.Digest, err error) {
	if dump != nil {
		err = t.Nodes.Command(ctx, *dump, nil, to)
	} else if backup.Live {
		files, err = t.Nodes.PackLive(ctx, backup.From, backup.Volume, to)
	} else if live := t.extensions().live; backup.Temporary && live != nil {
		files, err = live.PackVolumeInUse(ctx, backup.From, backup.Volume, to)
	} else if err = t.awaitStopped(ctx, backup); err == nil {
		files, err = t.Nodes.PackVolume(ctx, backup.From, backup.Volume, to)
	}
	if err == nil && to.bytes == 0 {
		err = errEmptyBackup
	}
	return files, err
}

// countingWriter counts the bytes that were offered to a writer, including those of a failed write.
type countingWriter struct {
	to    io.Writer
	bytes int64
}

// Write implements io.Writer.
func (c *countingWriter) Write(p []byte) (int, error) {
	c.bytes += int64(len(p))
	return c.to.Write(p)
}
