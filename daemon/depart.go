package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/internal/crash"
	"github.com/gitswarm/gitswarm/internal/security/tmpfs"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/nodeagent"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// Leave ends what runs here and forgets the cluster. Volumes stay, unless they are a rehearsal's.
func (d *daemon) Leave(ctx context.Context, force bool, _ string) error {
	d.turn.Lock()
	defer d.turn.Unlock()
	now, _ := d.membership()
	switch {
	case now.self == nil && !now.locked:
		return api.Conflict("this host is not part of a cluster", "")
	case (now.locked || now.manages()) && !force && !d.isRemoved(ctx):
		return api.Conflict("this node is a manager: the other managers need it for quorum, and the cluster is lost if the last one leaves",
			"run gitswarm node demote on another manager first, or gitswarm leave --force")
	}
	d.config.Log.Info("leaving the cluster", "node", now.node())
	now.left, now.local = true, d.managesLocalCluster()
	cleared := make(chan error, 1)
	d.mu.Lock()
	d.cleared = cleared
	d.mu.Unlock()
	d.become(now)

	var err error
	select {
	case err = <-cleared:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err == nil {
		err = d.awaitNoManager(ctx)
	}
	if err != nil {
		now.left = false // it goes on as what it was
		d.become(now)
		return fmt.Errorf("leave: %w", err)
	}
	err = d.config.forget()
	d.become(membership{})
	return err
}

// Volumes returns the volumes that the cluster would lose if this node left.
func (d *daemon) Volumes() ([]swarm.VolumeID, error) {
	if now, _ := d.membership(); now.removed {
		return nil, nil
	}
	return nodeagent.Volumes(d.currentAgent(), filepath.Join(d.config.DataDir, "agent"))
}

// DataDirectories returns the host directories that databases on this node write.
func (d *daemon) DataDirectories() []string {
	if now, _ := d.membership(); now.removed {
		return nil
	}
	return nodeagent.DataDirectories(d.currentAgent())
}

var _ backend.Machine = (*daemon)(nil)

// forget removes all that this machine has of its cluster. Half of it would be
// another machine than before: what is begun here the next start completes.
func (c Config) forget() error {
	if err := atomicfile.WriteFile(c.leavingFile(), nil); err != nil {
		return fmt.Errorf("remove cluster state: %w", err)
	}
	errs := []error{c.endRehearsal(), c.removeManager(), crash.In(c.DataDir).Clear()}
	for _, path := range []string{c.identityDir(), c.placeFile(), filepath.Join(c.DataDir, "agent"), c.accessDir(), c.usageDir(), filepath.Join(c.DataDir, "logs"), filepath.Join(c.DataDir, "node"), c.requestFile(), c.removedFile(), c.floatingIPKeyFile()} {
		errs = append(errs, removeAll(path))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("remove cluster state: %w", err)
	}
	return os.Remove(c.leavingFile())
}

// removeAll removes a folder with all that it holds. Of a disk that is mounted there
// or further down, it removes the content.
func removeAll(path string) error {
	err := os.RemoveAll(path)
	if !errors.Is(err, unix.EBUSY) {
		return err
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	var errs []error
	for _, entry := range entries {
		errs = append(errs, removeAll(filepath.Join(path, entry.Name())))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	err = os.Remove(path)
	if errors.Is(err, unix.EBUSY) || errors.Is(err, unix.ENOTEMPTY) { // it is mounted, or something in it is
		return nil
	}
	return err
}

// holdsNothing reports whether a folder is absent or empty, as one where a disk is
// mounted is once all was removed.
func holdsNothing(dir string) bool {
	entries, err := os.ReadDir(dir)
	return errors.Is(err, fs.ErrNotExist) || err == nil && !slices.ContainsFunc(entries, func(entry fs.DirEntry) bool {
		return entry.Name() != "lost+found" // mkfs makes it
	})
}

// clear removes every container and network of this machine, and says so.
func (d *daemon) clear(ctx context.Context) {
	now, _ := d.membership()
	err := clearNode(ctx, d.config, now.local)
	d.mu.Lock()
	cleared := d.cleared
	d.mu.Unlock()
	cleared <- err
}

// clearNode fails at once if the machine lacks what it needs to remove containers.
func clearNode(ctx context.Context, config Config, keepBuildCache bool) error {
	if err := removeFloatingIP(config); err != nil {
		return err
	}
	if err := runtime.Check(ctx, config.containers()); err != nil {
		return err
	}
	containers, links, err := openNode(ctx, config, func(context.Context, error) {})
	if err != nil {
		return err
	}
	defer links.Close()
	if !keepBuildCache {
		nodeagent.NewBuilder(containers, links, config.Log).ClearCache()
	}
	routes, err := openRouter(config)
	if err != nil {
		return errors.Join(err, containers.Close())
	}
	routes.End()
	found, err := containers.List(ctx)
	if err != nil {
		return errors.Join(fmt.Errorf("list containers: %w", err), containers.Close())
	}
	errs := []error{tmpfs.Remove(config.hostKeysDir())}
	for _, container := range found {
		errs = append(errs, containers.Remove(ctx, container.ID))
	}
	return errors.Join(append(errs, containers.Sweep(ctx, func(swarm.TaskID) bool { return false }), links.Destroy(ctx), containers.Close())...)
}

// awaitNoManager waits until no manager uses what this machine keeps as one.
// None begins to afterwards, if the machine's membership says that it is none.
func (d *daemon) awaitNoManager(ctx context.Context) error {
	for {
		d.mu.Lock()
		occupied, changed := d.occupied, d.changed
		d.mu.Unlock()
		if !occupied {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the manager on this node did not stop: %w", ctx.Err())
		case <-changed:
		}
	}
}

// removedBy heeds a manager that says that the cluster has removed this node:
// what runs here runs elsewhere by now. What the machine knows of the cluster
// stays until somebody lets it leave, as its volumes do. This machine's own
// manager is not believed: it may be the one that was cut off.
func (d *daemon) removedBy(manager string) {
	if filepath.IsAbs(manager) {
		return
	}
	// A manager that was just demoted is renewing its certificate, which can only time out now.
	// Meanwhile its ports would accept connections that no other node answers.
	if abort := d.abortRenewal.Load(); abort != nil {
		(*abort)()
	}
	if !d.turn.TryLock() { // whoever has the turn changes this machine; it is said again
		return
	}
	defer d.turn.Unlock()
	now, _ := d.membership()
	if now.self == nil || now.removed {
		return
	}
	if err := atomicfile.WriteFile(d.config.removedFile(), nil); err != nil {
		d.config.Log.Error("failed to record removal from the cluster; retrying", "err", err)
		return
	}
	d.config.Log.Warn("this node was removed from its cluster; removing its containers and networks and keeping its volumes", "node", now.node(), "manager", manager)
	now.removed = true
	d.become(now)
}

// removalProbeTimeout limits how long isRemoved waits for unreachable managers.
const removalProbeTimeout = time.Second

// isRemoved reports whether the cluster has removed this node, and asks the other managers unless that
// is already recorded. A manager stops receiving the Raft log before its removal is written, so it
// cannot tell a removal from a lost quorum by itself.
func (d *daemon) isRemoved(ctx context.Context) bool {
	now, _ := d.membership()
	if recorded, _ := d.config.wasRemoved(); recorded || now.self == nil { // the file is readable while locked
		return recorded
	}
	ctx, cancel := context.WithTimeout(ctx, removalProbeTimeout)
	defer cancel()
	var removed atomic.Bool
	var probes sync.WaitGroup
	for _, address := range d.managers(now) {
		probes.Go(func() {
			if address != now.place.Advertise && wire.RemovedAt(ctx, now.self, address) {
				removed.Store(true)
				cancel()
			}
		})
	}
	probes.Wait()
	return removed.Load()
}

// wasRemoved reports whether removedBy was heeded here.
func (c Config) wasRemoved() (bool, error) {
	_, err := os.Stat(c.removedFile())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// clearAgain is the pause after an attempt to clear this machine that failed.
const clearAgain = 5 * time.Second

// clearRemoved clears a machine that was removed from its cluster.
func (d *daemon) clearRemoved(ctx context.Context) {
	for {
		err := clearNode(ctx, d.config, false)
		if err == nil {
			d.config.Log.Info("removed the cluster's containers and networks")
			return
		}
		if ctx.Err() == nil {
			d.config.Log.Warn("failed to remove some of the cluster's containers and networks; retrying", "err", err)
		}
		if sleep.For(ctx, clearAgain) != nil {
			return
		}
	}
}
