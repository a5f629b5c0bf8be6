package nodeagent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/internal/hostwatch"
	"github.com/gitswarm/gitswarm/swarm"
)

// A host directory is looked at often until it is known to have files, because those are unprotected until then.
const (
	emptyDirectoryPoll  = time.Second
	filledDirectoryPoll = 10 * time.Second
)

// watchedMount is a bind mount that may hold data.
type watchedMount struct {
	hostwatch.Mount
	target    string
	bit       uint64 // of swarm.TaskStatus.EmptyMounts
	data      bool   // see hostdir.IsData
	elsewhere bool   // its data is on another node, so the runtime rejects the task if it has no files
}

// watchedMounts must be called with w.mu held.
func (w *worker) watchedMounts() (mounts []watchedMount) {
	if w.spec == nil || w.spec.ForRestore() { // a restore writes no host directory
		return nil
	}
	for i, m := range w.spec.Mounts {
		if !hostdir.Watched(m, w.task.DataPaths) {
			continue
		}
		abandoned, claimed := w.task.Startup.Claimed[m.Target]
		required := slices.ContainsFunc(w.requiredMounts(), func(other swarm.Mount) bool { return other.Target == m.Target })
		mounts = append(mounts, watchedMount{
			Mount: hostwatch.Mount{
				Path: hostdir.Path(m), Task: w.id, Claimed: claimed, Abandoned: abandoned, Output: w.task.Job,
				Database:   w.database && slices.Contains(w.task.DataPaths, m.Target),
				FirstStart: w.seen.FirstStart,
				Incomplete: w.seen.Incomplete != "" && w.spec.StorageOf(w.seen.Incomplete).Mount == &w.spec.Mounts[i],
			},
			target: m.Target, bit: hostdir.Bit(w.spec, m.Target),
			data: hostdir.IsData(m, w.task.DataPaths), elsewhere: required,
		})
	}
	return mounts
}

// requiredMounts returns the bind mounts that must have files, because the task's data is on another node. It must
// be called with w.mu held.
func (w *worker) requiredMounts() []swarm.Mount {
	if !w.task.NeedsFiles {
		return nil
	}
	required := w.task.Startup.Required
	if len(required) == 0 { // the manager is older
		return w.spec.DataDirectories(w.task.DataPaths)
	}
	return slices.DeleteFunc(slices.Clone(w.spec.Mounts), func(m swarm.Mount) bool { return !slices.Contains(required, m.Target) })
}

// awaitHostDirectories delays the creation of a container, which would create its host directories, while
// one of them has lost its files. The node decides this itself, because it may have rebooted without a manager.
func (w *worker) awaitHostDirectories(ctx context.Context) error {
	defer w.setMissingDirectory("")
	for reported := ""; ; {
		lost := w.lostDirectory(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if lost.target != reported {
			reported = lost.target
			w.reportWaiting(w.setMissingDirectory(lost.target))
		}
		if lost.target == "" {
			w.noteEmptyStart(ctx)
			w.noteDataChange(ctx)
			return w.refuseOutdatedFiles(ctx)
		}
		if err := sleep.For(ctx, emptyDirectoryPoll); err != nil {
			return err
		}
	}
}

// noteEmptyStart records which host directories have no files before the container can write any.
func (w *worker) noteEmptyStart(ctx context.Context) {
	w.mu.Lock()
	mounts := w.watchedMounts()
	w.mu.Unlock()
	var empty uint64
	for _, m := range mounts {
		if w.agent.hostDirs.IsEmpty(ctx, m.Path) {
			empty |= m.bit
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.StartedEmpty = empty
}

// setMissingDirectory returns the message of a task that waits for the mount at target, which may be empty.
func (w *worker) setMissingDirectory(target string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen.MissingDirectory != "" {
		w.seen.Awaits = ""
	}
	if w.seen.MissingDirectory = target; target == "" {
		return ""
	}
	at := slices.IndexFunc(w.spec.Mounts, func(m swarm.Mount) bool { return m.Target == target })
	return w.secrets.String(fmt.Sprintf("is waiting for the files of host directory %s, which is missing or empty", w.spec.Mounts[at].Source))
}

func (w *worker) lostDirectory(ctx context.Context) watchedMount {
	w.mu.Lock()
	mounts := w.watchedMounts()
	w.mu.Unlock()
	for _, m := range mounts {
		lost, err := w.agent.hostDirs.Lost(ctx, m.Mount)
		w.logRecordError(err)
		if lost && !m.elsewhere {
			return m
		}
	}
	return watchedMount{}
}

// observeHostDirectories records what a container that is running, or has ended, has in its host directories.
// It reports whether all of them are known to have had files.
func (w *worker) observeHostDirectories(ctx context.Context) (settled bool) {
	w.observing.Lock()
	defer w.observing.Unlock()
	w.noteDataChange(ctx)
	w.mu.Lock()
	mounts, running := w.watchedMounts(), w.seen.Container != converge.Exited
	w.mu.Unlock()
	var empty uint64
	for _, m := range mounts {
		isEmpty, err := w.agent.hostDirs.Observe(ctx, m.Mount, running)
		if w.logRecordError(err); isEmpty {
			empty |= m.bit
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen.EmptyMounts != empty && ctx.Err() == nil {
		w.seen.EmptyMounts = empty
		poke(w.wake)
	}
	return empty == 0 && !slices.ContainsFunc(mounts, func(m watchedMount) bool { return m.FirstStart || m.Incomplete })
}

func (w *worker) logRecordError(err error) {
	if err != nil {
		w.agent.log.Warn("failed to record a host directory; the loss of its files may go unnoticed", "task", w.id, "err", err)
	}
}

// keepWatchingDirectories observes the host directories of the task's container for as long as it runs.
func (w *worker) keepWatchingDirectories(ctx context.Context) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.watching || w.seen.Container != converge.Running || len(w.watchedMounts()) == 0 {
		return
	}
	w.watching = true
	w.probes.Go(func() {
		for w.stillWatching() {
			pause := emptyDirectoryPoll
			if w.observeHostDirectories(ctx) {
				pause = filledDirectoryPoll
			}
			if sleep.For(ctx, pause) != nil {
				return
			}
		}
	})
}

func (w *worker) stillWatching() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.watching = w.seen.Container == converge.Running
	return w.watching
}

// withFinalFiles takes care of what a container leaves behind, before its end is reported.
func (w *worker) withFinalFiles(ctx context.Context, status swarm.TaskStatus) swarm.TaskStatus {
	w.mu.Lock()
	exited := w.seen.Container == converge.Exited
	w.mu.Unlock()
	if status.State.Live() || !exited {
		return status
	}
	w.observeHostDirectories(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	status.EmptyMounts, status.DataChange = w.seen.EmptyMounts, cmp.Or(w.seen.DataChange, status.DataChange)
	return status
}

// checkHostDirectory returns an error if a directory has lost its files. Its backup would evict the good ones.
func (a *Agent) checkHostDirectory(dir string) error {
	if lost, _ := a.hostDirs.Lost(context.Background(), hostwatch.Mount{Path: dir, Claimed: true}); lost { // the result is valid despite an error
		return fmt.Errorf("host directory %s had files, and is now missing or empty", dir)
	}
	return nil
}
