package nodeagent

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/redact"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/swarm"
)

// reload updates the running container's files to match the task's current spec and signals its
// main process. The container must then pass its health check again. If the update fails, the
// container is stopped and its replacement gets the new files.
func (w *worker) reload(ctx context.Context) error {
	w.mu.Lock()
	before, task := w.spec, w.task
	if w.specAt != w.seen.Reload { // the agent restarted with an assignment that predates the last reload
		before = nil
	}
	w.mu.Unlock()
	spec, err := w.readSpec(ctx, task.Spec)
	if err != nil {
		return err
	}
	files := changedFiles(before, &spec)
	if slices.ContainsFunc(spec.Files, isTemplate) { // a template may reference a file that changed
		files = changedFiles(nil, &spec)
	}
	contents, err := w.contents(ctx, files)
	if err != nil {
		return err
	}
	w.mu.Lock()
	if w.secrets != nil { // the program may still print the old ones
		w.secrets = w.secrets.With(redact.ValuesOf(&spec, contents))
	}
	w.mu.Unlock()
	if files, contents, err = renderFiles(files, contents, spec.Env, w.templateValues(&spec)); err != nil {
		return err
	}

	w.stopProbing()
	whole, cancel := whole(ctx)
	defer cancel()
	err = w.agent.runtime.Reload(whole, w.id, files, contents, task.Reload.Signal)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.seen.Stale = err.Error()
		return nil
	}
	w.agent.log.Info("task files reloaded", "task", w.id, "files", len(files), "signal", task.Reload.Signal)
	w.spec, w.specAt, w.reloaded = new(spec.WithImplicitVolumes(w.task.Implicit)), task.Reload.Number, time.Now()
	w.seen.Fetched, w.seen.Check, w.seen.Health = true, spec.Health, converge.Health{}
	w.seen.Reload = task.Reload.Number
	return w.agent.keep.saveTask(kept{Task: task, Networks: w.networks, Status: w.seen.Last})
}

// changedFiles compares two versions of a task's spec and returns the files whose contents changed.
// If the earlier version is nil, it returns all files.
func changedFiles(before, now *swarm.TaskSpec) []swarm.File {
	var files []swarm.File
	for _, file := range now.Files {
		unchanged := before != nil && slices.ContainsFunc(before.Files, func(old swarm.File) bool {
			return old.Target == file.Target && old.Content == file.Content
		})
		if !unchanged && !secretspec.IsRef(file) {
			files = append(files, file)
		}
	}
	return files
}

// reloadNumber returns the number of the task's latest reload, or 0.
func reloadNumber(task swarm.AssignedTask) uint64 {
	if task.Reload == nil {
		return 0
	}
	return task.Reload.Number
}
