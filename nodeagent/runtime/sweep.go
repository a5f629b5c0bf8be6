package runtime

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"

	"github.com/gitswarm/gitswarm/swarm"
)

// Sweep removes what an unclean end left behind: containers of tasks that are
// not to be kept, directories, mounts and control groups without a container,
// and builds that no container was made with. It may run while images are
// pulled and containers are created.
func (r *Runtime) Sweep(ctx context.Context, keep func(swarm.TaskID) bool) error {
	ctx = r.namespaced(ctx)
	all, err := r.List(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, o := range all {
		if !keep(o.ID) {
			errs = append(errs, r.Remove(ctx, o.ID))
		}
	}

	records, err := r.client.ContainerService().List(ctx)
	if err != nil {
		return errors.Join(append(errs, fmt.Errorf("list containers: %w", err))...)
	}
	owned, builds := make(map[string]bool), make(map[string]bool)
	for _, record := range records {
		owned[record.ID] = true
		builds[filepath.Dir(record.Runtime.Name)] = true
	}
	owned = r.withPlanned(owned)
	errs = append(errs, r.sweepDirs(owned), r.sweepCgroups(owned), r.sweepBundles(), r.dropBuilds(builds))
	return errors.Join(errs...)
}

// sweepBundles completes interrupted removals of bundles. containerd unmounts a bundle and hides it before it
// removes the files, and never looks at a hidden one again.
func (r *Runtime) sweepBundles() error {
	entries, err := os.ReadDir(r.bundles())
	if err != nil && !errors.Is(err, os.ErrNotExist) { // it does not exist before the first container
		return fmt.Errorf("list bundles: %w", err)
	}
	var errs []error
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") {
			errs = append(errs, os.RemoveAll(filepath.Join(r.bundles(), entry.Name())))
		}
	}
	return errors.Join(errs...)
}

// withPlanned adds the tasks that are being created just now.
func (r *Runtime) withPlanned(owned map[string]bool) map[string]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.tasks {
		owned[t.cid] = true
	}
	return owned
}

// removeUnowned calls remove unless the container ID has an owner, also one that was added since
// owned was collected. A task with that ID waits until remove has returned.
func (r *Runtime) removeUnowned(cid string, owned map[string]bool, remove func() error) error {
	if owned[cid] {
		return nil
	}
	r.containerIDs.Lock(cid)
	defer func() { _ = r.containerIDs.Unlock(cid) }() // fails only for a name that is not locked
	if r.withPlanned(owned)[cid] {
		return nil
	}
	return remove()
}

// sweepSnapshots removes the snapshots of interrupted pulls, views and creations, which a lease
// would keep for a day. It must run before the first pull: a layer that is being unpacked has a
// snapshot without a container too.
func (r *Runtime) sweepSnapshots(ctx context.Context) error {
	records, err := r.client.ContainerService().List(ctx)
	if err != nil {
		return fmt.Errorf("list containers: %w", err)
	}
	owned := make(map[string]bool, len(records))
	for _, record := range records {
		owned[record.SnapshotKey] = true
	}
	service := r.client.SnapshotService(snapshotter)
	var orphans []string
	err = service.Walk(ctx, func(_ context.Context, info snapshots.Info) error {
		if info.Kind != snapshots.KindCommitted && !owned[info.Name] {
			orphans = append(orphans, info.Name)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	for _, name := range orphans {
		if err := service.Remove(ctx, name); err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("remove snapshot %s: %w", name, err)
		}
		r.requestLayerGC()
	}
	return nil
}

func (r *Runtime) sweepDirs(owned map[string]bool) error {
	var errs []error
	for _, parent := range []string{filepath.Join(r.config.RunDir, "tasks"), filepath.Join(r.config.Dir, "tasks")} {
		entries, err := os.ReadDir(parent)
		if err != nil {
			return fmt.Errorf("list task directories: %w", err)
		}
		for _, e := range entries {
			errs = append(errs, r.removeUnowned(e.Name(), owned, func() error { return r.clearDirs(e.Name()) }))
		}
	}
	return errors.Join(errs...)
}
