package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/backuppolicy"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// target is a volume together with the service and policy that back it up.
type target struct {
	volume  swarm.VolumeID
	service swarm.ServiceID
	policy  swarm.BackupPolicy // with the commands of its Type filled in
	mounted bool               // the service mounts it as a node-local volume
	owns    bool               // its revision declares the volume, even if another stack waits to take it over
	spec    swarm.Service      // of the revision that runs, with the policy that applies

	defaulted   bool // no x-gitswarm.backup names the volume
	automatic   bool // see backuppolicy.Policy
	optionalLog bool // likewise

	kind swarm.BackupKind // of the backup that is about to begin
	live bool             // its files are to be copied while the services run

	part volumeslots.Part // set by parts
	set  *backupSet       // if the whole stack is backed up
}

// parts returns a target for each part of the volume that is backed up separately, by ascending slot.
func (s target) parts(view *store.View) (parts []target) {
	record, _ := view.Stack(s.service.Stack())
	if owner := s.owns || view.VolumeOwner(s.volume) == record.Name; !owner || s.spec.Backup == nil { // slots are those of the owner's replicas
		return []target{s}
	}
	for _, s.part = range volumeslots.Parts(view.CopiesOf(s.volume), record, s.spec, view.Tasks(record.Name)) {
		parts = append(parts, s)
	}
	return parts
}

// node returns the node that has the target's part, or "".
func (s target) node(view *store.View) swarm.NodeID {
	return cmp.Or(s.part.Node, volumeNode(view, s.volume))
}

// covers reports whether a task is a replica of the target's service that uses its part.
func (s target) covers(task swarm.Task) bool {
	return task.Service == s.service && isReplica(task) && (s.part.Slots == "" || s.part.Slots.Has(task.Slot) && task.Node == s.part.Node)
}

// own selects the backups of the target's part.
func (s target) own(view *store.View, backups []swarm.Backup) []swarm.Backup {
	return volumeslots.Backups(backups, view.CopiesOf(s.volume), s.part.Slots)
}

// targets returns the backup targets of all stacks, sorted by volume. If some stacks cannot be
// read, it returns the targets of the others together with an error.
func (t *term) targets(ctx context.Context, view *store.View) ([]target, error) {
	var found []target
	var errs []error
	cluster, _ := view.Cluster()
	for record := range view.EachStack() {
		if record.Leaves() || joint.Vacates(*record) {
			continue
		}
		services, err := t.runningServices(ctx, view, *record)
		if err != nil {
			errs = append(errs, fmt.Errorf("read stack %s: %w", record.Name, err))
		}
		for _, p := range backuppolicy.Of(&cluster.Settings, record, services) {
			healthy, _ := t.contents(ctx, record.Healthy.Content) // runningServices has reported an error
			found = append(found, target{
				volume: p.Volume, service: swarm.NewServiceID(record.Name, p.Name), policy: dbdump.Resolve(*p.Backup), spec: p.Service,
				mounted: slices.Contains(placement.MountedVolumes(record.Name, p.Service), p.Volume), owns: ownership.Owns(healthy, p.Volume),
				defaulted: !p.Declared, automatic: p.Automatic, optionalLog: p.OptionalLog,
			})
		}
	}
	slices.SortStableFunc(found, func(a, b target) int {
		return cmp.Or(cmp.Compare(a.volume, b.volume), compareBool(a.defaulted, b.defaulted),
			compareBool(a.defaulted && !a.policy.Dumps(), b.defaulted && !b.policy.Dumps()), compareBool(a.defaulted && !a.owns, b.defaulted && !b.owns))
	})
	// Of the stacks that share a volume, each has the policy that it declares, but only one has the default.
	return slices.CompactFunc(found, func(a, b target) bool { return a.volume == b.volume && (a.defaulted || b.defaulted) }), errors.Join(errs...)
}

// declared returns the targets that x-gitswarm.backup names.
func declared(targets []target) []target {
	return slices.DeleteFunc(slices.Clone(targets), func(s target) bool { return s.defaulted })
}

// asFiles returns the target with a policy that archives the volume.
func (s target) asFiles() target {
	s.policy.Type, s.policy.Command, s.policy.Incremental = "", nil, false
	s.spec.Backup = new(s.policy)
	return s
}

// runningServices returns the services of the revision that a stack should run. An unfinished
// rollout or rollback leaves some services on another revision; those are returned as they run.
func (t *term) runningServices(ctx context.Context, view *store.View, record swarm.StackRecord) ([]swarm.Service, error) {
	wanted := status.Target(record).Content
	stack, err := t.contents(ctx, wanted)
	if stack == nil || err != nil {
		return nil, err
	}
	stack = stack.WithoutPreStart()
	if record.Accepted.Content == record.Healthy.Content {
		return stack.Services, nil
	}
	digest := record.Healthy.Content
	if digest == wanted {
		digest = record.Accepted.Content
	}
	other, err := t.contents(ctx, digest)
	if other == nil || err != nil {
		return stack.Services, err
	}
	tasks, services := view.Tasks(record.Name), slices.Clone(stack.Services)
	runs := func(service swarm.Service) bool {
		return slices.ContainsFunc(tasks, func(task swarm.Task) bool {
			return task.Service.Name() == service.Name && task.Spec == service.Spec && isReplica(task) && task.Status.State == swarm.TaskHealthy
		})
	}
	for i, service := range services {
		if former, exists := other.Service(service.Name); exists && !runs(service) && runs(former) {
			services[i] = former
		}
	}
	return services, nil
}

var errUnconfigured = errors.New("no backup is configured")

// target returns the target that x-gitswarm.backup declares for a volume.
func (t *term) target(ctx context.Context, view *store.View, volume swarm.VolumeID) (target, error) {
	s, err := t.effectiveTarget(ctx, view, volume)
	if s.defaulted {
		return target{}, unconfiguredError(view, volume)
	}
	return s, err
}

// effectiveTarget returns the target of a volume, be it declared or the default.
func (t *term) effectiveTarget(ctx context.Context, view *store.View, volume swarm.VolumeID) (target, error) {
	all, err := t.targets(ctx, view)
	if at := slices.IndexFunc(all, func(s target) bool { return s.volume == volume }); at >= 0 {
		return all[at], nil
	}
	if err != nil {
		return target{}, err
	}
	return target{}, unconfiguredError(view, volume)
}

func unconfiguredError(view *store.View, volume swarm.VolumeID) error {
	return fmt.Errorf("%w for volume %s; add x-gitswarm: {backup: {schedule: \"15 3 * * *\"}} to the service that uses it", errUnconfigured, view.VolumeName(volume).Shown())
}

// minHealthyTime is how long a task must be healthy before a backup or restore command runs in it.
// Many databases accept connections during initialization and then restart.
const minHealthyTime = 10 * time.Second

// isReplica reports whether a task is a replica that is meant to keep running.
func isReplica(task swarm.Task) bool {
	return task.Run == nil && task.Status.State.Live() && task.Desired <= swarm.DesiredRun && task.Excused == ""
}

// healthyTask returns the lowest-numbered replica of a target that has been healthy for
// minHealthyTime.
func healthyTask(view *store.View, s target, now time.Time) (swarm.Task, bool) {
	tasks := slices.DeleteFunc(view.Tasks(s.service.Stack()), func(t swarm.Task) bool {
		healthy := s.covers(t) && t.Status.State == swarm.TaskHealthy && t.Desired == swarm.DesiredRun
		return !healthy || !nodeReady(view, t.Node) || now.Sub(t.Status.Healthy) < minHealthyTime
	})
	if len(tasks) == 0 {
		return swarm.Task{}, false
	}
	return slices.MinFunc(tasks, func(a, b swarm.Task) int { return cmp.Compare(a.Slot, b.Slot) }), true
}
