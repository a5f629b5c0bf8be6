package recoverypoint

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/backuppolicy"
	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/dbupgrade"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/imageedit/versions"
	"github.com/gitswarm/gitswarm/manager/internal/migration"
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
	if stack.Record.Preview != nil || stack.Healthy == nil || stack.Accepted == nil {
		return nil, nil
	}
	stack.Healthy = hostdir.AsVolumes(stack.Healthy, view.ResolveVolume)
	stack.Accepted = hostdir.AsVolumes(stack.Accepted, view.ResolveVolume)
	points, err := g.beforeMigrations(ctx, view, stack)
	points = slices.Concat(points, beforeMajorVersions(view, stack), beforeImageUpdates(view, stack))
	slices.SortStableFunc(points, func(a, b Point) int { return cmp.Compare(a.Volume, b.Volume) })
	points = slices.CompactFunc(points, func(a, b Point) bool { return a.Volume == b.Volume })
	points = slices.DeleteFunc(points, func(p Point) bool {
		kept, _ := placement.VolumesNamed(view, p.Volume)
		return len(kept) == 0 // there is no data to back up, and placement holds a service that needs a restore
	})
	for i, p := range points {
		points[i].Name = view.VolumeName(p.Volume)
		points[i].Free = p.continuous && isCovered(view.DataState(p.Volume), now)
	}
	return points, err
}

// pointsFor returns a point for each of a stack's volumes that is affected and has not opted out.
func pointsFor(view *store.View, record *swarm.StackRecord, content *swarm.Stack, affected []swarm.VolumeID, reason Reason) (points []Point) {
	if len(affected) == 0 {
		return nil
	}
	cluster, _ := view.Cluster()
	for _, policy := range backuppolicy.Of(&cluster.Settings, record, content.Services) {
		if policy.RecoveryPoints && slices.Contains(affected, policy.Volume) {
			points = append(points, pointOf(record.Name, policy, reason))
		}
	}
	return points
}

// ownPoints is pointsFor for the stack that is rolled out. A backup needs a service that runs.
func ownPoints(view *store.View, stack reconciler.View, affected []swarm.VolumeID, reason Reason) []Point {
	affected = slices.DeleteFunc(affected, func(id swarm.VolumeID) bool { return !uses(stack.Healthy, stack.Record.Name, id) })
	return pointsFor(view, &stack.Record, stack.Accepted, affected, reason)
}

// beforeMigrations returns the points of the volumes, in any stack, that the migrations of a rollout may change.
func (g *BackupGate) beforeMigrations(ctx context.Context, view *store.View, stack reconciler.View) (points []Point, err error) {
	changed := migration.Changed(stack.Healthy, stack.Accepted)
	if len(changed) == 0 {
		return nil, nil
	}
	scope := migration.Scope{
		Stack: stack.Record.Name, Scale: stack.Record.Scale, Networks: view.Networks(),
		Migrations: migration.Planned(changed, reconciler.Diff(stack)),
	}
	points = ownPoints(view, stack, scope.Volumes(scope.Stack, stack.Accepted), Migration)
	for other := range view.EachStack() {
		if other.Name == scope.Stack || other.Preview != nil || other.Leaves() || other.Healthy.Content == "" {
			continue
		}
		content, err := g.Contents(ctx, status.Target(*other).Content)
		if err != nil {
			return points, fmt.Errorf("read stack %s: %w", other.Name, err)
		}
		content = hostdir.AsVolumes(content, view.ResolveVolume)
		points = append(points, pointsFor(view, other, content, scope.Volumes(other.Name, content), Migration)...)
	}
	return points, nil
}

// beforeMajorVersions returns the points of the databases that convert their data automatically, for good.
func beforeMajorVersions(view *store.View, stack reconciler.View) []Point {
	var affected []swarm.VolumeID
	for _, change := range dbupgrade.Unconverted(stack.Healthy, stack.Accepted) {
		affected = append(affected, migration.DatabaseVolumes(stack.Record.Name, change.Service)...)
	}
	return ownPoints(view, stack, affected, MajorVersion)
}

// beforeImageUpdates returns the points of the volumes with x-gitswarm.backup, if a service with x-gitswarm.update
// gets another image. It does not matter who wrote the commit, because a merge or squash does not preserve that.
func beforeImageUpdates(view *store.View, stack reconciler.View) []Point {
	updated := func(s swarm.Service) bool {
		old, existed := stack.Healthy.Service(s.Name)
		changed := existed && old.Image.Manifest != s.Image.Manifest
		return changed && versions.Tracked(s) && !s.ImageUpdate.NoBackup
	}
	if !slices.ContainsFunc(stack.Accepted.Services, updated) {
		return nil
	}
	var affected []swarm.VolumeID
	for _, s := range stack.Healthy.Services {
		if s.Backup != nil {
			affected = append(affected, swarm.NewVolumeID(stack.Record.Name, s.Backup.Volume))
		}
	}
	return ownPoints(view, stack, affected, ImageUpdate)
}

// uses reports whether a service of a stack mounts a volume or backs it up.
func uses(content *swarm.Stack, name swarm.StackName, volume swarm.VolumeID) bool {
	return slices.ContainsFunc(content.WithoutPreStart().Services, func(s swarm.Service) bool {
		backsUp := s.Backup != nil && swarm.NewVolumeID(name, s.Backup.Volume) == volume
		return backsUp || s.Task.MountsVolume(name, volume)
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
