package nodeagent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// volumeScanInterval is how often volumes are scanned to detect missing or replaced ones.
const volumeScanInterval = 10 * time.Second

// volumeStamps holds the agent's view of the volume directories.
type volumeStamps struct {
	changed chan struct{}                      // signals that the assigned stamps or the directories may have changed
	disk    sync.Mutex                         // held while stamps are written or scanned
	report  atomic.Pointer[swarm.VolumeReport] // result of the last scan, cached so that heartbeats never block on the disk

	// unconfirmed holds the new volumes that are stamped on disk, but that the assignment still allows the
	// node to create. Reports are rate-limited, so a container can write data meanwhile. Guarded by disk.
	unconfirmed map[swarm.VolumeID]swarm.VolumeCopy
}

// write stamps a volume and returns its expected and actual state. A new volume that was stamped once
// is expected to exist from then on. The caller holds disk.
func (s *volumeStamps) write(volumes volumeCopies, want swarm.AssignedVolume) (swarm.AssignedVolume, swarm.VolumeCopy, bool, error) {
	isNew := want.State == swarm.StampNew
	if earlier, found := s.unconfirmed[want.ID]; isNew && found && earlier.Stamp.UID == want.Stamp.UID {
		want.State = swarm.StampWritten
	} else {
		delete(s.unconfirmed, want.ID)
	}
	disk, exists, err := volumes.StampVolume(want)
	if isNew && exists && disk.Stamp.UID == want.Stamp.UID {
		if s.unconfirmed == nil {
			s.unconfirmed = make(map[swarm.VolumeID]swarm.VolumeCopy)
		}
		s.unconfirmed[want.ID] = disk
	}
	return want, disk, exists, err
}

// reportUnconfirmed keeps lost volumes in the report until the managers have recorded their stamps.
// Otherwise they could not distinguish them from volumes that were never created. The next report
// shows the loss. Volumes that are no longer current are forgotten. The caller holds disk.
func (s *volumeStamps) reportUnconfirmed(report *swarm.VolumeReport, current []swarm.VolumeID) {
	kept := make(map[swarm.VolumeID]swarm.VolumeCopy)
	for _, id := range current {
		stamped, found := s.unconfirmed[id]
		if !found {
			continue
		}
		kept[id] = stamped
		at, listed := slices.BinarySearchFunc(report.Copies, id, func(c swarm.VolumeCopy, id swarm.VolumeID) int {
			return cmp.Compare(c.ID, id)
		})
		switch {
		case listed && report.Copies[at].Stamp.UID == "":
			report.Copies[at] = stamped
		case !listed && !report.Partial: // a partial report may be at its size limit
			report.Copies = slices.Insert(report.Copies, at, stamped)
		}
	}
	s.unconfirmed = kept
}

func (a *Agent) assignedStamps() []swarm.AssignedVolume {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.held.Assignment.Stamps
}

// Volumes returns the volumes whose current data is on the node with the given Config.Dir, according
// to its last assignment. The agent may be nil, or not running.
func Volumes(a *Agent, dir string) (ids []swarm.VolumeID, err error) {
	var held wire.Held
	if a != nil {
		a.mu.Lock()
		held = a.held
		a.mu.Unlock()
	}
	if held.Index == 0 {
		held, err = (&record{dir: dir}).read()
	}
	return currentVolumes(held.Assignment), err
}

// currentVolumes returns the assigned volumes that were neither moved away nor marked for removal.
func currentVolumes(assignment swarm.Assignment) (ids []swarm.VolumeID) {
	for _, volume := range assignment.Stamps {
		if volume.MovedTo == "" && !slices.Contains(assignment.Volumes, volume.ID) {
			ids = append(ids, volume.ID)
		}
	}
	return ids
}

// keepVolumeStamps writes the assigned stamps and keeps the volume report current.
func (a *Agent) keepVolumeStamps(ctx context.Context) error {
	tick := time.NewTicker(volumeScanInterval)
	defer tick.Stop()
	var measuring sync.WaitGroup
	defer measuring.Wait()
	measuring.Go(func() { a.measureAside(ctx) })
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		case <-a.stamps.changed:
		}
		a.scanVolumes()
	}
}

// scanVolumes writes the stamps that the managers assigned and rebuilds the report of the volumes
// on disk. If the report changed, the agent resends the node's description, which contains it.
func (a *Agent) scanVolumes() {
	volumes := a.runtime.copies
	if volumes == nil {
		return
	}
	a.stamps.disk.Lock()
	defer a.stamps.disk.Unlock()
	a.mu.Lock()
	assignment := a.held.Assignment
	a.mu.Unlock()
	var errs []error
	for _, want := range assignment.Stamps {
		_, _, _, err := a.stamps.write(volumes, want)
		errs = append(errs, err)
	}
	report, err := volumes.ReportVolumes()
	if err := errors.Join(append(errs, err)...); err != nil {
		a.log.Error("failed to read or write some volume stamps", "err", err)
	}
	a.stamps.reportUnconfirmed(&report, currentVolumes(assignment))
	if old := a.stamps.report.Swap(&report); old != nil && !reflect.DeepEqual(*old, report) {
		poke(a.rekey)
	}
}

// volumeReport returns the result of the last volume scan, or nil if the runtime does not support
// volume stamps.
func (a *Agent) volumeReport() *swarm.VolumeReport {
	if a.stamps.report.Load() == nil {
		a.scanVolumes()
	}
	return a.stamps.report.Load()
}

// lacksStamps reports whether an assigned volume has no stamp yet, in which case the volume report
// must be resent. The managers discard the report as long as any manager runs an older version.
func (a *Agent) lacksStamps() bool {
	return a.stamps.report.Load() != nil && slices.ContainsFunc(a.assignedStamps(), func(v swarm.AssignedVolume) bool { return v.Stamp.UID == "" })
}

// inspectVolume writes a volume's stamp and returns the volume's expected and actual state. For a
// volume that is not in the node's assignment, it returns zero values, which pass every check.
func (a *Agent) inspectVolume(id swarm.VolumeID) (want swarm.AssignedVolume, disk swarm.VolumeCopy, exists bool, err error) {
	volumes := a.runtime.copies
	if volumes == nil {
		return want, disk, false, nil
	}
	a.stamps.disk.Lock()
	defer a.stamps.disk.Unlock()
	assigned := a.assignedStamps()
	at := slices.IndexFunc(assigned, func(v swarm.AssignedVolume) bool { return v.ID == id })
	if at < 0 {
		return want, disk, false, nil
	}
	return a.stamps.write(volumes, assigned[at])
}

// checkVolumes returns an error if a container's volumes are missing or hold different data than
// the cluster expects. The node checks this itself because the managers may not have noticed the
// problem yet, or may be unreachable after a reboot.
func (a *Agent) checkVolumes(stack swarm.StackName, mounts []swarm.Mount) error {
	for _, mount := range mounts {
		if mount.Kind != swarm.MountVolume || mount.Source == "" {
			continue
		}
		if err := a.checkVolume(swarm.NewVolumeID(stack, mount.Source)); err != nil {
			return err
		}
	}
	return nil
}

func (a *Agent) checkVolume(id swarm.VolumeID) error {
	if dir, is := hostdir.PathOf(id); is {
		return a.checkHostDirectory(dir)
	}
	want, disk, exists, err := a.inspectVolume(id)
	fault := want.Check(disk, exists)
	if fault == "" && (err == nil || exists) { // a full disk prevents stamping, but the data is correct
		return nil
	}
	if err != nil {
		return err
	}
	poke(a.stamps.changed)
	return fmt.Errorf("volume %s %s", id.Shown(), fault.Describe())
}

// holdsNewerData reports whether a volume that is marked for removal may hold newer data than the
// managers know about. This can happen after the cluster was restored from a backup.
func (a *Agent) holdsNewerData(id swarm.VolumeID) bool {
	want, disk, _, _ := a.inspectVolume(id) // an unreadable stamp must not prevent freeing a full disk
	return disk.MovedTo == "" && disk.Stamp.NewerThan(want.Stamp)
}
