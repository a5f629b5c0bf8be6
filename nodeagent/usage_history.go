package nodeagent

import (
	"cmp"
	"context"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/swarm"
)

// ReadUsage returns the counters of the agent's running containers, and the sizes of their volumes.
func ReadUsage(a *Agent) usage.Reading {
	reading := usage.Reading{At: time.Now(), Ahead: a.link.clock.get(), Tasks: map[string]usage.Task{}, Volumes: map[usage.Key]int64{}}
	if a.runtime.meter == nil {
		return reading
	}
	type mounted struct {
		by   usage.Key
		data swarm.DataSize
	}
	sizes, counted, hasData := a.disk.cache.Known(), map[mounted]bool{}, false
	for _, w := range a.everyone() {
		w.mu.Lock()
		assigned, started, running, data := w.task, w.seen.Started, w.seen.Container == converge.Running, w.mountedData()
		w.mu.Unlock()
		if !running || assigned.Service == "" {
			continue
		}
		counters, ok := a.runtime.meter.Counters(w.id)
		if !ok {
			continue
		}
		reading.Tasks[string(w.id)], hasData = labeled(counters, assigned, started), hasData || len(data) > 0
		for _, item := range data {
			if m := (mounted{usage.Key{Service: assigned.Service, Owner: assigned.LogOwner}, item}); !counted[m] {
				counted[m] = true
				reading.Volumes[m.by] += sizes[item]
			}
		}
	}
	if hasData && a.disk.renewal.isDue(reading.At, a.usedDiskBytes) {
		poke(a.disk.renew) // for the next reading
	}
	return reading
}

func labeled(counters usage.Task, task swarm.AssignedTask, started time.Time) usage.Task {
	counters.ID, counters.Owner, counters.Run, counters.Started = string(task.Service), task.LogOwner, task.Run, started
	return counters
}

// mountedData names the volumes of a replica as the cache of sizes does. The caller holds mu.
func (w *worker) mountedData() (data []swarm.DataSize) {
	if w.spec == nil || w.task.Run {
		return nil
	}
	for _, mount := range w.spec.Mounts {
		if mount.Kind == swarm.MountVolume && mount.Source != "" {
			id := swarm.NewVolumeID(w.id.VolumeStack(w.task.Service), mount.Source)
			data = append(data, swarm.DataSize{Kind: swarm.DataVolume, Volume: id})
		}
	}
	if lineageOf(w.task) != "" {
		data = append(data, swarm.DataSize{Kind: swarm.DataAnonymous, Service: w.task.Service})
	}
	return data
}

// recordFinalUsage records the last counters of a container, if status is the first to report its end.
func (w *worker) recordFinalUsage(status swarm.TaskStatus) {
	history, meter := w.agent.config.History, w.agent.runtime.meter
	w.mu.Lock()
	task, seen, wasLive := w.task, w.seen, w.kept.State.Live()
	asked := w.want == nil || w.want.Desired >= swarm.DesiredStop
	w.mu.Unlock()
	if history == nil || meter == nil || status.State.Live() || !wasLive || seen.Started.IsZero() || task.Service == "" {
		return
	}
	counters, _ := meter.Counters(w.id) // there are none if it ended while the daemon was stopped
	counters = labeled(counters, task, seen.Started)
	counters.Ended, counters.OOM, counters.Crashed = cmp.Or(seen.Ended, time.Now()), status.OOM, !asked && !task.Job && !task.Run
	history.End(string(w.id), counters)
}

// The history uses the sizes that were measured for other purposes. It renews them only if the disk has changed,
// so a node at rest walks no directories.
const (
	sizeRenewalDelay    = 2 * time.Minute // after the first volume is seen
	sizeRenewalInterval = time.Hour
	sizeRenewalBytes    = 64 << 20
)

// sizeRenewal decides when the sizes of volumes are measured for the history.
type sizeRenewal struct {
	mu   sync.Mutex
	next time.Time
	used int64 // bytes on the disk at the last renewal
}

func (r *sizeRenewal) isDue(now time.Time, usedBytes func() int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next = cmp.Or(r.next, now.Add(sizeRenewalDelay)); now.Before(r.next) {
		return false
	}
	used := usedBytes()
	if r.used != 0 && max(used-r.used, r.used-used) < sizeRenewalBytes {
		return false
	}
	r.next, r.used = now.Add(sizeRenewalInterval), max(used, 1)
	return true
}

// usedDiskBytes returns what is used of the file system that holds the volumes, or 0 if that is unknown.
func (a *Agent) usedDiskBytes() int64 {
	var disk unix.Statfs_t
	if a.runtime.copies == nil || unix.Statfs(filepath.Dir(a.runtime.copies.StandbyDir()), &disk) != nil {
		return 0
	}
	return int64(disk.Blocks-disk.Bfree) * disk.Bsize
}

// renewSizes measures the node's data when the history asks for it. Measurements belong to Run, which the sampler
// may outlive.
func (a *Agent) renewSizes(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.disk.renew:
			a.measureData(ctx)
		}
	}
}

// maxHistoryQueries bounds the memory of concurrent queries, each of which buffers a file.
const maxHistoryQueries = 8

func (a *Agent) serveHistory(ctx context.Context, query *usage.Query) (*usage.History, error) {
	release, err := a.queries.take(ctx, "")
	if err != nil {
		return nil, err
	}
	defer release()
	switch {
	case query.Paths != nil:
		paths, err := extend[pathCounter](a.config.Requests, noAccessLog{}).Paths(ctx, *query.Paths)
		return &usage.History{Paths: paths}, err
	case a.config.History == nil:
		return nil, nil
	}
	return a.config.History.History(ctx, *query)
}
