package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// An automatic drill is neither scheduled nor requested by a user. It therefore needs ample room,
// yields to all other work, and does not blame a backup for what the missing network may have caused.

const (
	spareMemory   = 256 << 20      // bytes that an automatic drill leaves to its node
	recoveryQuiet = 24 * time.Hour // how long a site recovery with lost volumes holds back automatic drills
)

// drillsAutomatically reports whether a volume without scheduled drills gets automatic ones.
func drillsAutomatically(record swarm.StackRecord, s target) bool {
	wanted := record.AutomaticDrills
	if s.policy.Verify.Automatic != nil {
		wanted = *s.policy.Verify.Automatic
	}
	restorable := s.mounted && (!s.policy.Dumps() || len(s.policy.Restore) > 0)
	return wanted && restorable && record.Preview == nil
}

// atRest reports whether an automatic drill of a volume may start. A service that does not work on
// its own data would not work on a copy either.
func atRest(view *store.View, s target, now time.Time) bool {
	node := cmp.Or(s.part.Node, volumeNode(view, s.volume))
	_, healthy := healthyTask(view, s, now)
	cluster, _ := view.Cluster()
	return (healthy || !s.policy.Dumps() || s.spec.Mode.Job() || s.spec.Schedule.Line != "") && !cluster.Rehearsal &&
		nodeReady(view, node) && otherWork(view, s.service.Stack(), s.volume, node, now) == ""
}

// otherWork names the work that an automatic drill on a node must yield to, or returns "".
func otherWork(view *store.View, stack swarm.StackName, volume swarm.VolumeID, on swarm.NodeID, now time.Time) string {
	record, _ := view.Stack(stack)
	node, _ := view.Node(on)
	switch {
	case slices.ContainsFunc(view.Restores(), func(r swarm.Restore) bool { return !r.Staging.Automatic && r.Phase < swarm.RestoreDone }):
		return "a restore or another drill"
	case placement.IsRolling(record) || record.Transfer != nil:
		return "a rollout"
	case record.IsStopped():
		return "a stop of the stack"
	case node.Availability == swarm.NodeDrained:
		return "a drain of its node"
	case slices.ContainsFunc(view.Volumes(), func(v swarm.KeptVolume) bool {
		hold := ownership.HoldOn(v, nil)
		return hold.Relocates() && (v.ID == volume || v.Node == on || hold.To == on)
	}):
		return "a volume move"
	case slices.ContainsFunc(view.StateBackups(), func(b swarm.StateBackup) bool {
		return len(b.Recovering) > 0 && now.Sub(b.Recovery.Began) < recoveryQuiet
	}):
		return "a site recovery"
	}
	return ""
}

// beginAutomaticDrill starts a drill if its node has room. Nodes are measured in the background.
func (t *term) beginAutomaticDrill(ctx context.Context, s target, backup swarm.Backup) error {
	job, err := t.planDrill(ctx, t.Store.View(), s, backup)
	if err != nil {
		return t.recordSkipped(ctx, s.service.Stack(), s.volume, err)
	}
	// A file backup is checked against its digests. Whether the service starts without a network
	// would say nothing about it.
	job.Staging.Automatic, job.Staging.SkipVerify = true, backup.Files && job.Staging.Window == ""
	t.jobs.Start(ctx, automaticDrillKey, func(ctx context.Context) error {
		if err := cmp.Or(checkContained(job), t.checkRoom(ctx, job)); err != nil {
			return t.recordSkipped(ctx, s.service.Stack(), s.volume, err)
		}
		return t.runOnLeader(ctx, func(ctx context.Context, t *term) error {
			view := t.Store.View()
			if otherWork(view, s.service.Stack(), s.volume, job.To, t.Store.Now()) != "" {
				t.drills.Delete(s.volume)
				return nil
			}
			job.ID = nextFreeID(view, s.volume, t.Store.Now())
			return t.launch(ctx, job)
		})
	})
	return nil
}

const automaticDrillKey = "automatic drill"

// checkContained returns an error if a second copy of an application could act on its host, even
// without a network.
func checkContained(job restoreJob) error {
	socket := func(m swarm.Mount) bool { return m.Kind == swarm.MountBind && strings.HasSuffix(m.Source, ".sock") }
	if task := job.service.Task; !job.backup.Files && job.backup.Type == "" && (task.Privileged || slices.ContainsFunc(task.Mounts, socket)) {
		return fmt.Errorf("service %s is privileged or mounts a socket of its host", job.Service)
	}
	return nil
}

// checkRoom returns an error unless the job's node has twice the disk space and memory that the
// drill is expected to need.
func (t *term) checkRoom(ctx context.Context, job restoreJob) error {
	view := t.Store.View()
	need, free, err := t.measureSpace(ctx, &job)
	if need = 2*need + minFreeSpace; err == nil && free < need {
		err = fmt.Errorf("node %s has %s of disk space free, and needs %s", hostname(view, job.To), bytesize.Text(free), bytesize.Text(need))
	}
	meter := t.extensions().memory
	if err != nil || meter == nil || job.Staging.SkipVerify {
		return err
	}
	latest := func(id swarm.NodeID, stack swarm.StackName) (sample usage.Sample) {
		node, _ := view.Node(id)
		if samples := meter.UsageHistories(ctx, []swarm.Node{node}, usage.Query{Stack: string(stack), Samples: 1})[0].Samples; len(samples) > 0 {
			sample = samples[0]
		}
		return sample
	}
	used := job.service.Reservations.Memory
	for _, service := range latest(job.Node, job.Service.Stack()).Services {
		if service.ID == string(job.Service) {
			used = max(used, service.Memory)
		}
	}
	host := latest(job.To, "").Host
	if free, need := int64(host.MemoryTotal-host.Memory), 2*used+spareMemory; host.MemoryTotal > 0 && free < need {
		return fmt.Errorf("node %s has %s of memory free, and needs %s", hostname(view, job.To), bytesize.Text(free), bytesize.Text(need))
	}
	return nil
}

// startError means that a service did not start on an empty volume, before it saw any of the backup.
type startError struct{ error }

func (e startError) Unwrap() error { return e.error }

// automaticFailure classifies the failure of an automatic drill that its node and the backup's
// storage do not explain. It returns "" if the backup is at fault.
func automaticFailure(view *store.View, job restoreJob, cause error) swarm.RestoreFailure {
	_, notStarted := errors.AsType[startError](cause)
	switch {
	case slices.ContainsFunc(tasksOf(view, job.Restore), func(task swarm.Task) bool { return task.Status.OOM || task.Status.OOMKills > 0 }):
		return swarm.RestoreInconclusive // the kernel picks a drill first
	case notStarted, !job.backup.Files && job.backup.Type == "" && len(job.service.DependsOn) > 0:
		return swarm.RestoreInconclusive
	}
	return ""
}

// cancelAutomaticDrill ends the automatic drill of a backup that is about to be deleted, if there is one.
func (m *Controller) cancelAutomaticDrill(ctx context.Context, volume swarm.VolumeID, backup string) error {
	for _, r := range m.Store.View().RestoresOf(volume) {
		if !r.Staging.Automatic || cmp.Or(r.Backup, r.Staging.Window) != backup || r.Phase >= swarm.RestoreDone {
			continue
		}
		err := m.runOnLeader(ctx, func(ctx context.Context, t *term) error {
			return t.failRestore(ctx, r, swarm.RestoreCanceled, errors.New("its backup is being deleted"))
		})
		if !errors.Is(err, store.ErrStale) { // otherwise it has finished meanwhile
			return err
		}
	}
	return nil
}
