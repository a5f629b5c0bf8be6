package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	taskPollInterval = 200 * time.Millisecond
	exitKilled       = 128 + 9 // exit code after SIGKILL

	// exitReportTimeout is how long a node may take to report the exit of a container after that of its command.
	exitReportTimeout = 3 * time.Second
)

// finalError is an error that retryFor does not retry.
type finalError struct{ error }

// retryFor calls try until it returns nil or a finalError. After the timeout, it returns the last
// error. A restore is a series of short waits, so it pauses for about a tenth of the time that it has waited.
func retryFor(ctx context.Context, timeout time.Duration, try func() error) error {
	for began := time.Now(); ; {
		err := try()
		if final, ok := errors.AsType[finalError](err); ok {
			return final.error
		}
		if err == nil || time.Since(began) > timeout {
			return err
		}
		pause := min(max(time.Since(began), taskPollInterval)/10, taskPollInterval)
		if sleep.For(ctx, pause) != nil {
			return context.Cause(ctx)
		}
	}
}

var errCompleted = errors.New("exited with 0")

// startTask starts a task on the staged copy, and waits until it has been healthy for the given
// time.
func (t *term) startTask(ctx context.Context, job *restoreJob, settle time.Duration) (swarm.TaskID, error) {
	id, err := t.tasks().StartRestoreTask(ctx, job.Restore, job.service, job.exits)
	if err != nil {
		return "", environmentError{err}
	}
	var healthy time.Time
	return id, retryFor(ctx, max(startTimeout, job.service.Deadline), func() error {
		task, found := t.Store.View().Task(id)
		switch state := task.Status.State; {
		case !found || !state.Live():
			return finalError{exitError(id, task.Status)}
		case state == swarm.TaskHealthy:
			if healthy = cmp.Or(healthy, time.Now()); time.Since(healthy) >= settle {
				return nil
			}
		}
		return fmt.Errorf("it did not become healthy in time; see `gitswarm logs %s`", id)
	})
}

// startCommandHost starts a task on the staged copy that only hosts commands.
func (t *term) startCommandHost(ctx context.Context, job *restoreJob) (swarm.TaskID, error) {
	idle := *job
	idle.exits = true
	return t.startTask(ctx, &idle, 0)
}

// exitError describes the unexpected end of a task.
func exitError(id swarm.TaskID, status swarm.TaskStatus) error {
	cause := errors.New(cmp.Or(status.Summary(), "it was stopped"))
	if status.State == swarm.TaskComplete {
		cause = errCompleted
	} else if status.Cause == swarm.CauseEnvironment || status.State == swarm.TaskStopped {
		cause = environmentError{cause}
	}
	return fmt.Errorf("%w; see `gitswarm logs %s`", cause, id)
}

// command runs a command in a task of a restore. A container that exits kills its commands, so its
// failure takes the place of the command's.
func (t *term) command(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error {
	err := t.Nodes.Command(ctx, request, input, output)
	if err == nil || ctx.Err() != nil {
		return err
	}
	return retryFor(ctx, exitReportTimeout, func() error {
		if task, _ := t.Store.View().Task(request.Task); task.Status.State == swarm.TaskFailed {
			return finalError{fmt.Errorf("the service stopped unexpectedly: %w", exitError(task.ID, task.Status))}
		}
		return err
	})
}

// stopTask stops a task gracefully and returns its last status. It fails if the task has crashed.
func (t *term) stopTask(ctx context.Context, id swarm.TaskID) (status swarm.TaskStatus, err error) {
	task, found := t.Store.View().Task(id)
	if !found || !task.Status.State.Live() && task.Status.State != swarm.TaskComplete {
		return status, fmt.Errorf("the service stopped unexpectedly: %w", exitError(id, task.Status))
	}
	err = retryFor(ctx, stopTimeout, func() error {
		task, found := t.Store.View().Task(id)
		if !found {
			return finalError{environmentError{fmt.Errorf("task %s was lost with its node or stack", id)}}
		}
		if status = task.Status; !status.State.Live() {
			return nil
		}
		return cmp.Or(t.desire(ctx, []swarm.Task{task}, swarm.DesiredStop), fmt.Errorf("task %s did not stop", id))
	})
	return status, err
}

// tasksOf returns the tasks of a restore.
func tasksOf(view *store.View, r swarm.Restore) []swarm.Task {
	return slices.DeleteFunc(slices.Clone(view.TasksOn(r.To)), func(task swarm.Task) bool { return !task.ForRestore() || task.Run.Restore != r.Key() })
}

// desire raises the desired state of tasks.
func (t *term) desire(ctx context.Context, tasks []swarm.Task, desired swarm.Desired) error {
	for _, task := range tasks {
		if task.Desired >= desired {
			continue
		}
		if err := t.decide(ctx, task.Service.Stack(), []swarm.Desire{{Task: task.ID, Desired: desired}}); err != nil {
			return err
		}
	}
	return nil
}

// decide proposes changes to the tasks of a stack.
func (t *term) decide(ctx context.Context, stack swarm.StackName, desires []swarm.Desire) error {
	record, found := t.Store.View().Stack(stack)
	if !found || len(desires) == 0 {
		return nil
	}
	_, err := t.propose(ctx, store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: stack, Version: record.Version, Desire: desires}}})
	return err
}
