package volumebackup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// target is a volume together with the service and policy that back it up.
type target struct {
	volume  swarm.VolumeID
	service swarm.ServiceID
	policy  swarm.BackupPolicy
	mounted bool          // the service mounts it as a node-local volume
	spec    swarm.Service // of the revision that runs
}

// targets returns the backup targets of all accepted stacks, sorted by volume.
func (t *term) targets(ctx context.Context, view *store.View) ([]target, error) {
	var found []target
	for record := range view.EachStack() {
		stack, err := t.contents(ctx, status.Target(*record).Content)
		if err != nil {
			return nil, fmt.Errorf("read stack %s: %w", record.Name, err)
		}
		if stack == nil || record.Removing {
			continue
		}
		for _, service := range stack.Services {
			if service.Backup != nil {
				id := swarm.NewVolumeID(record.Name, service.Backup.Volume)
				mounted := slices.Contains(placement.MountedVolumes(record.Name, service), id)
				found = append(found, target{id, swarm.NewServiceID(record.Name, service.Name), dbdump.Resolve(*service.Backup), mounted, service})
			}
		}
	}
	slices.SortStableFunc(found, func(a, b target) int { return cmp.Compare(a.volume, b.volume) })
	return found, nil
}

// target returns the backup target for volume.
func (t *term) target(ctx context.Context, view *store.View, volume swarm.VolumeID) (target, error) {
	all, err := t.targets(ctx, view)
	if err != nil {
		return target{}, err
	}
	at := slices.IndexFunc(all, func(s target) bool { return s.volume == volume })
	if at < 0 {
		return target{}, fmt.Errorf("no backup is configured for volume %s; add x-gitswarm: {backup: …} to the service that uses it (see docs/guides/volume-backups.md)", volume.Shown())
	}
	return all[at], nil
}

// minHealthyTime is how long a task must be healthy before a backup or restore command runs in it.
// Many databases accept connections during initialization and then restart.
const minHealthyTime = 10 * time.Second

// healthyTask returns the lowest-numbered replica of service that has been healthy for
// minHealthyTime.
func healthyTask(view *store.View, service swarm.ServiceID, now time.Time) (swarm.Task, bool) {
	tasks := slices.DeleteFunc(view.Tasks(service.Stack()), func(t swarm.Task) bool {
		node, _ := view.Node(t.Node)
		healthy := t.Service == service && t.Run == nil && t.Status.State == swarm.TaskHealthy && t.Desired == swarm.DesiredRun && t.Excused == ""
		return !healthy || node.State != swarm.NodeReady || now.Sub(t.Status.Healthy) < minHealthyTime
	})
	if len(tasks) == 0 {
		return swarm.Task{}, false
	}
	return slices.MinFunc(tasks, func(a, b swarm.Task) int { return cmp.Compare(a.Slot, b.Slot) }), true
}
