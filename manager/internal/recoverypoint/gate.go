// Package recoverypoint holds a rollout that may change data for good until that data has a recovery point.
// It asks for backups, and package volumebackup makes them. See DESIGN.md.
package recoverypoint

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/backuppolicy"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Backups starts volume backups.
type Backups interface {
	BeginRecoveryPoint(ctx context.Context, volume swarm.VolumeID, reason string) (swarm.Backup, error)
}

// BackupPoll is how often a rollout that a BackupGate holds must be evaluated.
const BackupPoll = 5 * time.Second

// A BackupGate holds a rollout that may change data for good until its RecoveryPoints exist. It
// decides from the backup records alone, so a new leader does not repeat a finished backup.
type BackupGate struct {
	Backups  Backups // nil if this manager makes no backups
	Contents func(context.Context, swarm.Digest) (*swarm.Stack, error)

	running  sync.WaitGroup
	mu       sync.Mutex
	attempts map[swarm.VolumeID]attempt
}

// attempt is the last call of Backups.BeginRecoveryPoint for a volume.
type attempt struct {
	rollout uint64
	ended   time.Time // zero during the call
	err     error
}

// Hold adds an obstacle while a stack's rollout must wait, and reports whether it did. It starts the backups in the
// background. Call it only if nothing else holds the rollout, so that the backups are as recent as possible.
func (g *BackupGate) Hold(ctx context.Context, view *store.View, stack *reconciler.View, now time.Time) bool {
	if g.Backups == nil || !AwaitsBackup(stack.Record) {
		return false
	}
	points, err := g.RecoveryPoints(ctx, view, *stack, now)
	if err != nil {
		stack.Obstacles, stack.Barred = []string{"cannot tell which volumes to back up before the migration: " + err.Error()}, true
		return true
	}
	points = slices.DeleteFunc(points, func(p Point) bool {
		return p.Free || p.Reason != Migration && Continues(stack.Record)
	})
	asVolumes := *stack
	asVolumes.Healthy = hostdir.AsVolumes(stack.Healthy, view.ResolveVolume)
	reason := g.backUp(ctx, view, asVolumes, points, now)
	if reason != "" {
		stack.Obstacles = []string{reason}
		stack.Barred = slices.ContainsFunc(points, func(p Point) bool { return p.Reason == Migration })
	}
	return reason != ""
}

// backUp starts the next backup that the points need, and returns why the rollout must wait, or "".
func (g *BackupGate) backUp(ctx context.Context, view *store.View, stack reconciler.View, points []Point, now time.Time) string {
	rollout := stack.Record.Rollout
	if rollout.To.Content != stack.Record.Accepted.Content || rollout.Phase != swarm.PhaseWaiting {
		wait, _ := BackupStep(points, nil, now, now) // the rollout must be recorded first
		return wait
	}
	var backups []swarm.Backup
	for _, p := range points {
		backups = append(backups, completeRounds(view.DataState(p.Volume), stack, p.Volume, view.VolumeOwner(p.Volume))...)
	}
	wait, start := BackupStep(points, backups, rollout.Began, now)
	if start.Volume != "" {
		if err := g.begin(ctx, start.Volume, start.Reason, rollout.ID); err != nil {
			return BackupFailed(start, err.Error())
		}
	}
	return wait
}

// completeRounds returns the backup attempts of a volume that count. A successful one counts only if the volume
// could be restored from it afterwards. If its replicas are backed up one after the other, it counts only once
// each replica has one from after the rollout began, except those whose data was on a removed node.
func completeRounds(state copies.State, stack reconciler.View, volume swarm.VolumeID, owner swarm.StackName) []swarm.Backup {
	made := copies.Of(volume, state).OfKind(copies.Backup).Where(func(c copies.Copy) bool { return c.Defect != copies.Lost })
	attempts := slices.DeleteFunc(slices.Clone(state.Backups), func(b swarm.Backup) bool {
		return b.Kind == swarm.DefaultBackup || len(made.Named(b.ID, "")) > 0 // a default backup gives way, and its failure holds nothing
	})
	made = made.Where(func(c copies.Copy) bool { return c.Usable() || c.Reachable && c.Defect == copies.FailedDrill })
	if stack.Healthy != nil && owner == stack.Record.Name {
		recent := made.Where(func(c copies.Copy) bool { return !c.Taken.Before(stack.Record.Rollout.Began) })
		lacks := func(part volumeslots.Part) bool {
			member := slices.ContainsFunc(state.Nodes, func(n swarm.Node) bool { return n.ID == part.Node })
			return part.Slots != "" && member && len(recent.OfSlots(part.Slots)) == 0
		}
		policy, has := backuppolicy.Find(backuppolicy.Of(&state.Cluster.Settings, &stack.Record, stack.Healthy.Services), volume)
		if has && slices.ContainsFunc(volumeslots.Parts(state.Records, stack.Record, policy.Service, stack.Tasks), lacks) {
			return attempts
		}
	}
	for _, c := range slices.Backward(made) {
		attempts = append(attempts, c.Backup)
	}
	return attempts
}

// begin starts a backup unless that was just tried, and returns why the last attempt could not start.
func (g *BackupGate) begin(ctx context.Context, volume swarm.VolumeID, reason Reason, rollout uint64) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	last, tried := g.attempts[volume]
	if last.rollout != rollout {
		last.err = nil
	}
	if tried && (last.ended.IsZero() || time.Since(last.ended) < BackupPoll) {
		return last.err
	}
	if g.attempts == nil {
		g.attempts = make(map[swarm.VolumeID]attempt)
	}
	g.attempts[volume] = attempt{rollout: rollout, err: last.err}
	g.running.Go(func() {
		_, err := g.Backups.BeginRecoveryPoint(ctx, volume, string(reason))
		g.mu.Lock()
		defer g.mu.Unlock()
		g.attempts[volume] = attempt{rollout, time.Now(), err}
	})
	return last.err
}

// Wait blocks until the calls that Hold started have returned. Their context must be canceled.
func (g *BackupGate) Wait() { g.running.Wait() }
