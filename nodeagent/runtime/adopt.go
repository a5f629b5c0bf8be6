package runtime

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	tasks "github.com/containerd/containerd/api/services/tasks/v1"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/swarm"
)

const adoptConcurrency = 16

// List returns the state of all task containers, sorted by task ID.
func (r *Runtime) List(ctx context.Context) ([]Observed, error) {
	ctx = r.namespaced(ctx)
	records, err := r.client.ContainerService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	running, err := r.client.TaskService().List(ctx, &tasks.ListTasksRequest{})
	if err != nil {
		return nil, fmt.Errorf("list tasks: %w", errgrpc.ToNative(err))
	}
	processes := make(map[string]*tasktypes.Process, len(running.Tasks))
	for _, p := range running.Tasks {
		processes[p.ID] = p
	}

	var all []Observed
	for _, record := range records {
		if record.Labels[taskLabel] != "" {
			all = append(all, r.observe(record, processes[record.ID]))
		}
	}
	slices.SortFunc(all, func(a, b Observed) int { return cmp.Compare(a.ID, b.ID) })
	return all, nil
}

// observe derives a container's state from containerd and the task's state files.
func (r *Runtime) observe(record containers.Container, process *tasktypes.Process) Observed {
	o := Observed{
		ID: swarm.TaskID(record.Labels[taskLabel]), State: StateBroken, Started: r.startedAt(record.ID),
		SpecDigest: swarm.Digest(record.Labels[specLabel]), Service: swarm.ServiceID(record.Labels[serviceLabel]),
	}
	o.Slot, _ = strconv.Atoi(record.Labels[slotLabel]) // the runtime wrote this label
	exit, ok := r.readExit(o.ID, record.ID)
	if !ok {
		exit, ok = r.cachedExit(o.ID)
	}
	switch {
	case ok:
		o.State, o.Exit = StateExited, &exit
	case process == nil:
	case process.Status == tasktypes.Status_STOPPED:
		o.State = StateExited
		o.Exit = &Exit{ID: o.ID, Code: int(process.ExitStatus), At: process.ExitedAt.AsTime()}
	case o.Started.IsZero(), process.Status == tasktypes.Status_CREATED: // the daemon was killed between recording the start and requesting it
		o.State, o.Pid = StateCreated, int(process.Pid)
	default:
		o.State, o.Pid = StateRunning, int(process.Pid)
	}
	return o
}

// cachedExit returns a container's exit from memory, if this daemon observed it. This is needed
// when the disk was too full to record the exit.
func (r *Runtime) cachedExit(id swarm.TaskID) (Exit, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.tasks[id]; t != nil && t.life != nil && t.life.exit != nil {
		return *t.life.exit, true
	}
	return Exit{}, false
}

// adopt reattaches to the containers left by a previous daemon.
func (r *Runtime) adopt(ctx context.Context) error {
	found, err := r.client.Containers(ctx)
	if err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(adoptConcurrency)
	for _, container := range found {
		group.Go(func() error { return r.adoptOne(ctx, container) })
	}
	return group.Wait()
}

func (r *Runtime) adoptOne(ctx context.Context, container client.Container) error {
	info, err := container.Info(ctx, client.WithoutRefreshedMetadata)
	if err != nil {
		return err
	}
	id := swarm.TaskID(info.Labels[taskLabel])
	if id == "" || containerID(id) != container.ID() {
		return nil // not managed by gitswarm
	}
	if err := r.recordHostVolumes(ctx, swarm.ServiceID(info.Labels[serviceLabel]).Stack(), container); err != nil {
		r.log.Warn("failed to record a container's host directories; it will not be paused for their backups", "task", id, "err", err)
	}
	t, unlock := r.lock(id)
	defer unlock()
	r.logs.Track(logOriginOf(info), r.logDir(t.cid))

	slot, _ := strconv.Atoi(info.Labels[slotLabel]) // the runtime wrote this label
	l := &life{container: container, replica: replica{swarm.ServiceID(info.Labels[serviceLabel]), slot}}
	l.task, err = container.Task(ctx, nil)
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("find task of %s: %w", id, err)
	}
	if err == nil {
		r.begin(t, l)
		return nil
	}

	exit, ok := r.readExit(id, t.cid)
	if !ok && r.startedAt(t.cid).IsZero() {
		return nil // broken, or never started before a reboot; it will be recreated
	}
	if !ok { // the container was running when the node went down
		exit = Exit{ID: id, Code: exitKilled, At: time.Now(), Lost: true}
		r.recordExit(t, exit)
	}
	l.exit = &exit
	r.begin(t, l)
	r.work.Go(func() { r.reportExitOnce(t, exit) })
	return nil
}
