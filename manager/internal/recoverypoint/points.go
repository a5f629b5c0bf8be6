package recoverypoint

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/internal/migration"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxUploadAge is how old the recorded end of a working recovery window can be. An idle database uploads
// once a minute, and the leader records that once a minute.
const maxUploadAge = 3 * time.Minute

// RecoveryPoints returns the recovery points that must exist before a stack's accepted content is rolled
// out, sorted by volume. A first deployment and a preview need none.
func (g *BackupGate) RecoveryPoints(ctx context.Context, view *store.View, stack reconciler.View, now time.Time) ([]Point, error) {
	if stack.Record.Preview != nil {
		return nil, nil
	}
	points, err := g.beforeMigrations(ctx, view, stack)
	points = Merge(points,
		BeforeMajorVersions(stack.Healthy, stack.Accepted), VolumesToBackUp(stack.Healthy, stack.Accepted))
	points = slices.DeleteFunc(points, func(p Point) bool {
		kept, _ := placement.VolumesNamed(view, p.Volume)
		neverHadData := len(kept) == 0 && len(copies.Of(p.Volume, view.DataState(p.Volume)).OfKind(copies.Backup)) == 0
		return neverHadData
	})
	for i, p := range points {
		points[i].Free = p.Continuous && isCovered(view.DataState(p.Volume), now)
	}
	return points, err
}

// beforeMigrations returns a point for each volume with before_migrations, in any stack, that the
// migrations of a stack's rollout may change.
func (g *BackupGate) beforeMigrations(ctx context.Context, view *store.View, stack reconciler.View) (points []Point, err error) {
	changed := migration.Changed(stack.Healthy, stack.Accepted)
	if len(changed) == 0 {
		return nil, nil
	}
	scope := migration.Scope{Stack: stack.Record.Name, Migrations: migration.Planned(changed, reconciler.Diff(stack)), Networks: view.Networks()}
	points = slices.DeleteFunc(optedIn(scope, scope.Stack, stack.Accepted), func(p Point) bool {
		return !uses(stack.Healthy, scope.Stack, p.Volume) // a backup needs a service that runs
	})
	for other := range view.EachStack() {
		target := status.Target(*other).Content
		if other.Name == scope.Stack || other.Preview != nil || other.Leaves() || other.Healthy.Content == "" {
			continue
		}
		content, err := g.Contents(ctx, target)
		if err != nil {
			return points, fmt.Errorf("read stack %s: %w", other.Name, err)
		}
		points = append(points, optedIn(scope, other.Name, content)...)
	}
	return points, nil
}

// optedIn returns a point for each of a stack's volumes in scope that has before_migrations.
func optedIn(scope migration.Scope, name swarm.StackName, content *swarm.Stack) (points []Point) {
	for _, s := range content.Services {
		if s.Backup == nil || !s.Backup.BeforeMigrations {
			continue
		}
		if p := PointOf(name, *s.Backup, Migration); slices.Contains(scope.Volumes(name, content), p.Volume) {
			points = append(points, p)
		}
	}
	return points
}

// uses reports whether a service of a stack mounts a volume or backs it up.
func uses(content *swarm.Stack, name swarm.StackName, volume swarm.VolumeID) bool {
	return slices.ContainsFunc(content.WithoutPreStart().Services, func(s swarm.Service) bool {
		backsUp := s.Backup != nil && swarm.NewVolumeID(name, s.Backup.Volume) == volume
		return backsUp || slices.Contains(ownership.Mounted(name, s.Task), volume)
	})
}

// isCovered reports whether a volume has a recovery window that works, and so will include the present.
func isCovered(state copies.State, now time.Time) bool {
	return slices.ContainsFunc(state.Windows, func(w continuous.Window) bool {
		_, until, usable := w.Period()
		intact := w.Damage == "" && w.Problem == "" && !w.Drill.Failed()
		uploads := w.Ending == continuous.Open && w.DatabaseTime(now).Sub(until) < maxUploadAge
		ofLiveData := slices.ContainsFunc(state.Records, func(v swarm.KeptVolume) bool {
			return v.Current() && v.Stamp.UID == w.Stamp.UID && v.Stamp.Generation == w.Stamp.Generation
		})
		return usable && intact && uploads && ofLiveData
	})
}
