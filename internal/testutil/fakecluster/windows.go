package fakecluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

// BackUpContinuously adds a stack with a migration and a database, whose volume, data, has a recovery window for
// each period. All but the last have ended with a gap.
func (c *Cluster) BackUpContinuously(name swarm.StackName, periods ...[2]time.Time) {
	db := swarm.Service{Name: "db", Mode: swarm.Replicated, Backup: &swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres, Continuous: 7 * day}}
	db.Task.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}}
	migration := swarm.Service{Name: "db.pre_start[0]", PreStart: &swarm.PreStart{Service: "db"}}
	rendered := swarm.Rendered{Content: c.put(swarm.Stack{Name: name, Services: []swarm.Service{db, migration}})}
	volume := swarm.NewVolumeID(name, "data")
	c.update(func(s *state) {
		s.updateStack(name, func(r *swarm.StackRecord) {
			r.Head, r.Accepted, r.Healthy = rendered, rendered, rendered
			r.Rollout = swarm.Rollout{ID: 1, To: rendered, Phase: swarm.PhaseHealthy}
		})
		s.targets = []swarm.BackupTarget{{Name: "s3", Default: true, Created: time.Now()}}
		s.volumes = append(slices.Clip(s.volumes), swarm.KeptVolume{ID: volume, Node: s.nodes[0].ID})
		for i, period := range periods {
			w := continuous.Window{
				Volume: volume, ID: continuous.NewID(period[0], "a1"), Target: "s3", Began: period[0], Size: 3 << 30,
				Bases: []continuous.Base{{End: continuous.Mark{Time: period[0]}}}, Uploaded: continuous.Mark{Time: period[1]},
			}
			if i < len(periods)-1 {
				w.Ending, w.Ended, w.Problem = continuous.Gap, period[1], "the replication slot was lost"
			}
			s.windows = append(slices.Clip(s.windows), w)
		}
	})
}

// AddChange records a change, and gives it the next ID.
func (c *Cluster) AddChange(change changelog.Change) {
	c.update(func(s *state) {
		change.ID = changelog.ID(len(s.changes) + 1)
		s.changes = append(slices.Clip(s.changes), &change)
	})
}

func (v view) Windows() []continuous.Window        { return v.windows }
func (v view) BackupTargets() []swarm.BackupTarget { return v.targets }

// restorer adds restores to a point in time to lists. They end at once.
type restorer struct {
	lists
	manager
}

func (r restorer) RefreshTargets(context.Context, swarm.VolumeID) error { return nil }

func (r restorer) PlanRestore(_ context.Context, request control.RestoreRequest) (control.PlannedRestore, error) {
	v, at, source := r.view(), request.Point.Time, cmp.Or(request.From, request.Volume)
	list := copies.Of(source, copies.State{Now: v.Now(), Nodes: v.nodes, Records: v.volumes, Windows: v.windows, Targets: v.targets})
	window, err := list.At(at, request.Point.BeforeChange)
	if err != nil {
		return control.PlannedRestore{}, fmt.Errorf("restore volume %s: %w", request.Volume, err)
	}
	window.Taken = at
	restore := swarm.Restore{Volume: request.Volume, ID: "1", To: v.nodes[0].ID, Phase: swarm.RestoreDone}
	restore.Staging = swarm.Staging{Source: source, Window: window.ID, At: at}
	return control.PlannedRestore{Restore: restore, Copy: window, Newer: list.NewerThan(window), Replaces: restore.To}, nil
}

func (r restorer) BeginRestore(ctx context.Context, request control.RestoreRequest, by string) (swarm.Restore, error) {
	plan, err := r.PlanRestore(ctx, request)
	if err == nil {
		at := request.Point.Time.UTC().Format(time.RFC3339Nano)
		r.recordOp("restore %s from %s at %s by %s with migrations: %t", request.Volume, request.Copy, at, by, !request.SkipPreStart)
	}
	return plan.Restore, err
}
