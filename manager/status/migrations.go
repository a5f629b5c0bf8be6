package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/internal/migration"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

var codeDataNotRolledBack = define(Definition{
	Code: "data-not-rolled-back", Kind: "WARN", Severity: Warning,
	Meaning: "A change was rolled back after its migration had run, so the data may not suit the running revision.",
	Remedy:  "Push a fix. Or run `gitswarm volume restore VOLUME --before CHANGE`, which sets aside the writes since then.",
})

// migrationProblems reports the volumes that keep what the migrations of rolled-back rollouts did. Each
// problem names the earliest such rollout since the volume was last restored.
func (s Snapshot) migrationProblems(r swarm.StackRecord) (found []Problem) {
	if r.Preview != nil || r.Leaves() {
		return nil
	}
	var reported []swarm.VolumeID
	for _, e := range slices.Backward(rolledBackRollouts(r)) {
		scope := migration.Scope{Stack: r.Name, Scale: r.Scale, Migrations: s.migrationsRun(r, e), Networks: s.Networks}
		volumes := s.migratedVolumes(scope)
		if len(volumes) == 0 && errorsPersist(r, e) {
			volumes = s.dependencyVolumes(r, scope.Migrations)
		}
		cause, since, migrated := codeRolledBack, e.Over, e.Over
		if e.Phase == swarm.PhaseFailed {
			cause = codeRolloutFailed
		}
		if last := len(e.PreStart) - 1; last >= 0 { // a failed rollback continues after a restore, and ends later
			migrated = cmp.Or(e.PreStart[last].Ended, migrated)
		}
		if q, ok := manualRollback(r, e); ok {
			cause, since = codeRolledBackManually, slices.MaxFunc([]time.Time{since, q.At}, time.Time.Compare)
			migrated = since
		}
		for _, volume := range volumes {
			if slices.Contains(reported, volume) || s.restoredSince(volume, migrated) {
				continue
			}
			problem := s.migrationProblem(r, e, scope.Migrations[0].Name, volume)
			problem.Since, problem.Cause = since, problemID(cause, string(r.Name))
			found, reported = append(found, problem), append(reported, volume)
		}
	}
	return found
}

func (s Snapshot) migrationProblem(r swarm.StackRecord, e swarm.Ended, step string, volume swarm.VolumeID) Problem {
	name, touched := s.changeOfRollout(r, e)
	problem := Problem{
		Code: codeDataNotRolledBack, Subject: string(r.Name),
		Text: fmt.Sprintf("the data in volume %s was not rolled back, and keeps what the migration %s of %s did", s.shown(volume), step, name),
	}
	if canRestoreBefore(s.copiesOf(volume), touched) {
		problem.Action = action(viewVolume, "volume restore", s.shown(volume), "--before", name)
	} else {
		problem.Text += "; it has no backup from before"
	}
	return problem
}

// canRestoreBefore reports whether `--before` finds a copy for a change that began at the given time.
func canRestoreBefore(list copies.List, at time.Time) bool {
	_, err := list.At(at, true)
	return err == nil || slices.ContainsFunc(list.OfKind(copies.Window).Usable(), func(c copies.Copy) bool {
		uploading := c.Window.Ended.IsZero() && c.Window.Problem == ""
		return uploading && c.Taken.Before(c.Window.DatabaseTime(at)) // its record lags behind the bucket
	})
}

// rolledBackRollouts returns the rollouts that a stack has gone back from since its last successful
// deployment, newest first. Neither a restart nor the rollback itself counts as a deployment.
func rolledBackRollouts(r swarm.StackRecord) (undone []swarm.Ended) {
	isManual := func(i int) bool {
		_, manual := manualRollback(r, r.History[i])
		return manual
	}
	for i, e := range r.History {
		switch {
		case e.To.Content != r.Healthy.Content:
			rollbackFailed := e.Phase == swarm.PhaseFailed && r.Healthy.Content != ""
			if len(undone) > 0 || e.Phase == swarm.PhaseRolledBack || rollbackFailed || isManual(i) {
				undone = append(undone, e)
			}
		case e.Phase != swarm.PhaseHealthy || e.Operator != "":
		case len(undone) > 0 || i+1 == len(r.History) || !isManual(i+1):
			return undone
		}
	}
	return undone
}

func manualRollback(r swarm.StackRecord, e swarm.Ended) (swarm.Quarantined, bool) {
	for _, q := range r.Quarantine {
		if q.Content == e.To.Content && q.IsManual() {
			return q, true
		}
	}
	return swarm.Quarantined{}, false
}

// errorsPersist reports whether requests still failed after the rollback of the stack's last rollout, which is e.
func errorsPersist(r swarm.StackRecord, e swarm.Ended) bool {
	return r.Rollout.ID == e.ID && slices.ContainsFunc(r.Rollout.Verifications, func(v swarm.Verification) bool { return v.Persists })
}

// changedNothing reports whether a rollout's pre_start step is known to have left the data as it was: it is the
// very step that the running revision has completed, or its output states that.
func changedNothing(running *swarm.Stack, e swarm.Ended, step swarm.Service) bool {
	var results []swarm.PreStartResult
	for _, result := range e.PreStart {
		if result.Step == step.Name {
			results = append(results, result)
		}
	}
	before, _ := running.Service(step.Name)
	repeated := step.Spec != "" && step.Spec == before.Spec
	mayHaveChanged := func(result swarm.PreStartResult) bool { return result.Failed || !repeated && !appliedNothing(result) }
	return len(results) > 0 && !slices.ContainsFunc(results, mayHaveChanged)
}

// migrationsRun returns the migrations that a rollout has started, unless they changed nothing.
func (s Snapshot) migrationsRun(r swarm.StackRecord, e swarm.Ended) []swarm.Service {
	running, _ := s.contentWithSteps(r.Healthy)
	undone, _ := s.contentWithSteps(e.To)
	return slices.DeleteFunc(migration.Changed(running, undone), func(m swarm.Service) bool {
		ended := slices.ContainsFunc(e.PreStart, func(result swarm.PreStartResult) bool { return result.Step == m.Name })
		started := slices.ContainsFunc(s.Tasks[r.Name], func(t swarm.Task) bool {
			return t.Spec == m.Spec && t.Service.Name() == swarm.DeclaredService(m.Name) && !t.Status.Started.IsZero()
		})
		_, remains := running.Service(m.Name) // otherwise its tasks are gone, and it may have run
		jobRan := m.PreStart == nil && (e.Phase == swarm.PhaseHealthy || !remains)
		ran := ended || started || jobRan
		redone := e.Phase == swarm.PhaseHealthy && running.ProvidesFiles(m.Name) // by the manual rollback
		return !ran || redone || changedNothing(running, e, m) && !errorsPersist(r, e)
	})
}

// migratedVolumes returns the volumes of all stacks that the migrations may have changed.
func (s Snapshot) migratedVolumes(scope migration.Scope) (volumes []swarm.VolumeID) {
	if len(scope.Migrations) == 0 {
		return nil
	}
	for i := range s.Stacks {
		if r := &s.Stacks[i]; r.Preview == nil {
			content, _ := s.volumeContent(r.Healthy)
			volumes = append(volumes, scope.Volumes(r.Name, content)...)
		}
	}
	return slices.DeleteFunc(volumes, func(id swarm.VolumeID) bool { return len(s.recordsOf(id)) == 0 })
}

// dependencyVolumes returns the volumes of the services that the migrations depend on. Those may be databases of
// an unknown kind.
func (s Snapshot) dependencyVolumes(r swarm.StackRecord, migrations []swarm.Service) (volumes []swarm.VolumeID) {
	content, _ := s.volumeContent(r.Healthy)
	for _, m := range migrations {
		owner, _ := content.Service(swarm.DeclaredService(m.Name))
		for _, dependency := range slices.Concat(m.DependsOn, owner.DependsOn) {
			other, _ := content.Service(dependency.Service)
			volumes = append(volumes, ownership.Mounted(r.Name, other.Task)...)
		}
	}
	return slices.DeleteFunc(volumes, func(id swarm.VolumeID) bool { return len(s.recordsOf(id)) == 0 })
}

func (s Snapshot) restoredSince(volume swarm.VolumeID, at time.Time) bool {
	return slices.ContainsFunc(s.Restores, func(r swarm.Restore) bool {
		switched := r.Phase == swarm.RestoreResuming || r.Phase == swarm.RestoreDone
		return r.Volume == volume && switched && !r.Staging.Drill && r.Since.After(at)
	})
}

// changeOfRollout returns what `--before` calls the change that a rollout carried out, and when it first touched
// the stack. Without a record of the change, those are the rollout's commit and start.
func (s Snapshot) changeOfRollout(r swarm.StackRecord, e swarm.Ended) (name string, touched time.Time) {
	var first changelog.ID
	if touched = e.Began; s.Changes != nil {
		for change := range s.Changes.ChangesUnder(changelog.KeyOf(r)) {
			part := change.Part(r.Name)
			if part == nil || part.Touched.IsZero() || part.To.Content != e.To.Content {
				continue
			}
			if part.FirstRollout <= e.ID && e.ID <= part.Rollout && (first == 0 || change.ID < first) {
				first, touched = change.ID, part.Touched
			}
		}
	}
	return cmp.Or(first.String(), shortCommit(e.To.Revision)), touched
}
