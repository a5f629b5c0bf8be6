package runtime

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/internal/freezer"
	"github.com/gitswarm/gitswarm/swarm"
)

// ErrPauseTooLong is returned by WhileFrozen if the time limit was reached.
var ErrPauseTooLong = freezer.ErrExpired

const (
	exclusive = math.MaxInt32 // the full weight of a gate

	// gateTimeout limits the wait for starting processes before a pause. New processes queue behind
	// that wait.
	gateTimeout = 10 * time.Second
)

// pauses keeps processes from starting in containers whose volumes are being captured. The OCI
// runtime would refuse to start them in a frozen container, and a new container would not be
// frozen.
type pauses struct {
	turn  sync.Mutex    // held during a pause, because two groups of volumes can share a container
	gates sync.Map      // swarm.VolumeID → *semaphore.Weighted: shared to start a process, exclusive for a pause
	count atomic.Uint64 // pauses so far
}

// acquire takes the gates of the volumes with the given weight.
func (p *pauses) acquire(ctx context.Context, volumes []swarm.VolumeID, weight int64) (release func(), err error) {
	var held []*semaphore.Weighted
	release = func() {
		for _, gate := range held {
			gate.Release(weight)
		}
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(onDisk(volumes)))) {
		stored, _ := p.gates.LoadOrStore(id, semaphore.NewWeighted(exclusive))
		gate := stored.(*semaphore.Weighted)
		if err := gate.Acquire(ctx, weight); err != nil {
			release()
			return nil, err
		}
		held = append(held, gate)
	}
	return release, nil
}

// mountedVolumes returns the named volumes that a container mounts.
func (p paths) mountedVolumes(cid string) (volumes []swarm.VolumeID, err error) {
	data, err := os.ReadFile(filepath.Join(p.dir(cid), volumesFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	for id := range strings.FieldsSeq(string(data)) {
		volumes = append(volumes, swarm.VolumeID(id))
	}
	return volumes, nil
}

// deferPauses waits for the end of any pause of a container's volumes, and prevents another until
// release is called. The wait is bounded by the limit of the pause.
func (r *Runtime) deferPauses(cid string) (release func()) {
	volumes, _ := r.mountedVolumes(cid)                             // WhileFrozen fails on the same error
	release, _ = r.pauses.acquire(context.Background(), volumes, 1) // fails only with its context
	return release
}

func freezerHierarchy() freezer.Hierarchy {
	if unified() {
		return freezer.V2("/sys/fs/cgroup")
	}
	return freezer.V1("/sys/fs/cgroup/freezer")
}

// WhileFrozen calls capture while no container can write to the volumes, and returns how long
// containers were frozen for that. Containers for which readOnly returns true keep running. When
// the limit is reached, the containers are thawed and capture's context is canceled.
func (r *Runtime) WhileFrozen(ctx context.Context, volumes []swarm.VolumeID, readOnly func(swarm.TaskID) bool, limit time.Duration,
	capture func(context.Context) error) (time.Duration, error) {
	r.pauses.turn.Lock()
	endTurn := sync.OnceFunc(r.pauses.turn.Unlock)
	defer endTurn()
	waiting, cancel := context.WithTimeout(ctx, gateTimeout)
	defer cancel()
	release, err := r.pauses.acquire(waiting, volumes, exclusive)
	if err != nil {
		return 0, fmt.Errorf("wait for a container that is starting: %w", err)
	}
	release = sync.OnceFunc(release)
	defer release()

	groups, err := r.writerCgroups(volumes, readOnly)
	if err != nil {
		return 0, err
	}
	r.pauses.count.Add(1)
	pause, err := freezerHierarchy().Freeze(ctx, groups, limit)
	if err != nil {
		return 0, err
	}
	context.AfterFunc(pause.Context(), func() { // capture may be blocked on the disk
		_, _ = pause.End()
		release()
		endTurn()
	})
	if err = r.keepFrozenJournals(pause.Context(), volumes); err == nil {
		err = capture(pause.Context())
	}
	length, broken := pause.End()
	if broken != nil {
		err = broken
	}
	if len(groups) == 0 {
		length = 0
	}
	return length, err
}

// runningContainers returns the IDs of the containers that have started and not ended, by task.
func (r *Runtime) runningContainers() map[swarm.TaskID]string {
	running := make(map[swarm.TaskID]string)
	r.mu.Lock()
	for id, t := range r.tasks {
		if t.life != nil && t.life.exit == nil {
			running[id] = t.cid
		}
	}
	r.mu.Unlock()
	for id, cid := range running {
		if r.startedAt(cid).IsZero() {
			delete(running, id)
		}
	}
	return running
}

func (r *Runtime) writerCgroups(volumes []swarm.VolumeID, readOnly func(swarm.TaskID) bool) (groups []string, err error) {
	volumes = onDisk(volumes)
	for id, cid := range r.runningContainers() {
		mounted, err := r.mountedVolumes(cid)
		if err != nil {
			return nil, fmt.Errorf("read volumes of %s: %w", id, err)
		}
		if slices.ContainsFunc(onDisk(mounted), func(v swarm.VolumeID) bool { return slices.Contains(volumes, v) }) && !readOnly(id) {
			groups = append(groups, r.cgroup(cid))
		}
	}
	return groups, nil
}

// thawAll thaws the containers of an earlier daemon that was killed together with its watchdog.
func (r *Runtime) thawAll() {
	tasks, _ := os.ReadDir(filepath.Join(r.config.RunDir, "tasks")) // prepare has created it
	for _, t := range tasks {
		if err := freezerHierarchy().Thaw(r.cgroup(t.Name())); err != nil {
			r.log.Warn("failed to thaw container", "container", t.Name(), "err", err)
		}
	}
}

// probeAcrossPauses runs a health check, and repeats it once if it failed while a pause began. The
// check may have been frozen along with its container.
func (r *Runtime) probeAcrossPauses(probe func() (int, []byte, error)) (exit int, output []byte, err error) {
	before := r.pauses.count.Load()
	exit, output, err = probe()
	if (exit != 0 || err != nil) && r.pauses.count.Load() != before {
		return probe()
	}
	return exit, output, err
}
