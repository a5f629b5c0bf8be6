package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/backuppolicy"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A live backup archives a crash-consistent snapshot of a volume while its services run.

// copiesLive reports whether a node can make live backups, and all managers can record them.
func (t *term) copiesLive(view *store.View, id swarm.NodeID) bool {
	node, _ := view.Node(id)
	return t.Store.Speaks(swarm.DefaultsLevel) && node.Description.Level >= swarm.DefaultsLevel
}

// forRecoveryPoint returns the target for a backup that a rollout waits for. It stops no service, and it does not
// depend on a server that is down, which the rollout may be about to repair. A policy that asks for recovery
// points by name gets the method that it names.
func (t *term) forRecoveryPoint(view *store.View, s target, canWait bool) target {
	if s.policy.BeforeMigrations && !s.automatic || !t.copiesLive(view, s.node(view)) {
		return s
	}
	_, healthy := healthyTask(view, s, t.Store.Now())
	starting := canWait && slices.ContainsFunc(view.Tasks(s.service.Stack()), s.covers)
	needsServer := !s.spec.Mode.Job() && s.spec.Schedule.Line == ""
	if !s.policy.Dumps() || needsServer && !healthy && !starting {
		s = s.asFiles()
		s.live = true
	}
	return s
}

// writeOrFallBack is write for a backup outside a set. If a dump is only the default, a live backup takes its place
// when it would be incomplete or when it fails, as in an image without a client or with an unknown password.
func (t *term) writeOrFallBack(ctx context.Context, backup *swarm.Backup, s target, task swarm.TaskID) error {
	if backup.Live {
		return t.writeLive(ctx, backup, s, task)
	}
	if backup.Files || !s.automatic || !t.copiesLive(t.Store.View(), backup.From) {
		return t.write(ctx, backup, s, task)
	}
	if dump := *backup; unasked(dump) && t.dumpHasGaps(ctx, s, task) {
		if err := t.writeInstead(ctx, backup, s, task); err == nil || ctx.Err() != nil {
			return err
		}
		*backup = dump // which is better than nothing
		if err := t.put(ctx, dump); err != nil {
			return err
		}
	}
	dumpErr := t.write(ctx, backup, s, task)
	if _, classified := errors.AsType[backupError](dumpErr); dumpErr == nil || classified || ctx.Err() != nil {
		return dumpErr
	}
	if err := t.writeInstead(ctx, backup, s, task); err != nil {
		return fmt.Errorf("the dump failed (%w), and so did a copy of its files: %w", dumpErr, err)
	}
	backup.Warning = fmt.Sprintf("it has the database's files, because the dump failed: %v", dumpErr)
	return nil
}

// dumpHasGaps reports whether a dump would lack what the files have: MySQL's without the root password, and that of a
// standalone MongoDB. PostgreSQL's continuous backups need its dumps, and Redis may not have saved its data.
func (t *term) dumpHasGaps(ctx context.Context, s target, task swarm.TaskID) bool {
	if s.policy.Type == swarm.Postgres || s.policy.Type == swarm.Redis {
		return false
	}
	env, err := t.databaseEnv(ctx, s.policy.Type, s.spec.Task)
	return err == nil && t.dumpWarning(ctx, s.policy.Type, swarm.ExecRequest{Task: task, Env: env}) != ""
}

// writeInstead turns a dump into a live backup.
func (t *term) writeInstead(ctx context.Context, backup *swarm.Backup, s target, task swarm.TaskID) error {
	backup.Files, backup.Live, backup.Type, backup.Warning, backup.Offsite.Problem = true, true, "", "", ""
	if err := t.put(ctx, *backup); err != nil {
		return err
	}
	return t.writeLive(ctx, backup, s, task)
}

func (t *term) writeLive(ctx context.Context, backup *swarm.Backup, s target, task swarm.TaskID) error {
	if err := t.checkLive(ctx, *backup, s); err != nil {
		return err
	}
	return t.write(ctx, backup, s.asFiles(), task)
}

// checkLive returns an error if a volume is too large for a snapshot.
func (t *term) checkLive(ctx context.Context, backup swarm.Backup, s target) error {
	size, free, err := t.extensions().volumes.MeasureVolume(ctx, backup.From, backup.Volume)
	switch {
	case err != nil:
		return fmt.Errorf("measure the volume: %w", err)
	case size > backuppolicy.MaxLiveSize:
		return fmt.Errorf("it has %s, and only volumes of up to %s are copied while their services run; "+
			"set command: or schedule: in x-gitswarm.backup of service %s, or backup: false",
			bytesize.Text(size), bytesize.Text(backuppolicy.MaxLiveSize), s.service.Name())
	case free < 2*size:
		return backupError{swarm.BackupNoSpace, fmt.Errorf("its snapshot needs %s of free disk space on %s, which has %s; free up space, or move the volume",
			bytesize.Text(2*size), hostname(t.Store.View(), backup.From), bytesize.Text(free))}
	}
	return nil
}
