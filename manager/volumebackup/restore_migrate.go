package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// verifyMigrated is verify for a service that may not start on old data. If it does not, the migrations that
// mount the volume run on the staged copy, and it gets a second attempt. They are not run first, because they
// also run after the switch, and may have effects outside the volume.
func (t *term) verifyMigrated(ctx context.Context, job *restoreJob) error {
	cause := t.verify(ctx, job)
	if _, environment := errors.AsType[environmentError](cause); cause == nil || environment || job.Staging.Drill || job.Staging.SkipPreStart {
		return cause
	}
	migrations, err := t.migrationsOf(ctx, job)
	if len(migrations) == 0 || err != nil || ctx.Err() != nil {
		return cause
	}
	for _, task := range tasksOf(t.Store.View(), job.Restore) {
		if task.Status.State.Live() {
			if _, err := t.stopTask(ctx, task.ID); err != nil {
				return errors.Join(cause, err)
			}
		}
	}
	for _, migration := range migrations {
		run := *job
		run.service, run.exits = migration, false
		if _, err := t.startTask(ctx, &run, restoreTimeout); !errors.Is(err, errCompleted) { // it is never healthy for that long
			return fmt.Errorf("%w; its migration %s failed too: %w", cause, migration.Name, err)
		}
	}
	return t.verify(ctx, job)
}

// migrationsOf returns what runs on the volume before the job's service starts, in order.
func (t *term) migrationsOf(ctx context.Context, job *restoreJob) (migrations []swarm.Service, err error) {
	record, _ := t.Store.View().Stack(job.Service.Stack())
	stack, err := t.mountingRevision(ctx, record, job.Volume)
	for _, d := range job.service.DependsOn {
		if service, found := stack.Service(d.Service); found && d.Condition == swarm.ServiceCompleted {
			migrations = append(migrations, service)
		}
	}
	for _, step := range stack.PreStartSteps(job.service.Name) {
		migrations = append(migrations, *step)
	}
	return slices.DeleteFunc(migrations, func(s swarm.Service) bool {
		return !s.Task.MountsVolume(record.Name, job.Volume)
	}), err
}
