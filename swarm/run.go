package swarm

import (
	"maps"
	"time"
)

// Run marks a task as a one-off command or a cron job run instead of a replica of its service.
type Run struct {
	Of       Digest    `cbor:"1,keyasint,omitempty"` // Service.Spec from which the task was derived
	By       string    `cbor:"2,keyasint,omitempty"` // user who started it; empty for a scheduled run
	Attached bool      `cbor:"3,keyasint,omitempty"` // the task is stopped when that user disconnects
	Until    time.Time `cbor:"4,keyasint,omitzero"`  // deadline; zero means none
	Due      time.Time `cbor:"5,keyasint,omitzero"`  // time for which the run was scheduled

	Restore string `cbor:"6,keyasint,omitempty"` // Key of the restore or drill whose staged copy the task mounts

	Step   string `cbor:"240,keyasint,omitempty"` // name of the pre_start step that the task runs
	Before TaskID `cbor:"241,keyasint,omitempty"` // the replica's task that a per_replica step prepares

	Rerun bool `cbor:"285,keyasint,omitempty"` // a detached manual run of a cron job, without overrides
}

// IsSuccessfulRerun reports whether a user has run a cron job successfully in this task. That clears
// the failure of an earlier scheduled run.
func (t Task) IsSuccessfulRerun() bool {
	return t.Run != nil && t.Run.Rerun && t.Status.State == TaskComplete
}

// ForRestore reports whether the task belongs to a restore or a restore drill. Such a task writes
// to none of its service's volumes.
func (t Task) ForRestore() bool { return t.Run != nil && t.Run.Restore != "" }

// Once holds the settings that a one-off run overrides: the service's entrypoint, command and
// environment.
type Once struct {
	Waits      bool              `cbor:"1,keyasint,omitempty"` // the process is started by an exec; see ExecRequest.Program
	Entrypoint []string          `cbor:"2,keyasint,omitempty"` // nil inherits the service's entrypoint
	Command    []string          `cbor:"3,keyasint,omitempty"` // nil inherits the service's command
	Env        map[string]string `cbor:"4,keyasint,omitempty"` // merged over the service's environment

	Restore *RestoreTask `cbor:"5,keyasint,omitempty"` // set if the task belongs to a restore; it then accepts no connections
}

// RestoreTask holds the settings of a restore's task. The task can write only to the staged copy.
// Its writes to any other volume or directory of the node go to a scratch layer.
type RestoreTask struct {
	// Shadowed maps the targets of anonymous volumes to the named volumes that they stand in for.
	Shadowed map[string]VolumeID `cbor:"1,keyasint,omitempty"`
	// Checked is set if the task keeps the service's health check and hooks.
	Checked bool `cbor:"2,keyasint,omitempty"`
}

// ForRestore reports whether the spec is that of a restore's task.
func (t *TaskSpec) ForRestore() bool { return t.Once != nil && t.Once.Restore != nil }

// Waits reports whether the container idles until an exec starts its process.
func (t *TaskSpec) Waits() bool { return t.Once != nil && t.Once.Waits }

// OfRun returns the spec for a one-off run. It applies the overrides in Once, and removes the
// health check and hooks, which apply only to replicas and to restores that run the service. Call
// it after merging the spec's secret part (see secretspec.Join), because that merge would undo the
// overrides.
func (t TaskSpec) OfRun() TaskSpec {
	if t.Once == nil {
		return t
	}
	if !t.ForRestore() || !t.Once.Restore.Checked {
		t.Health, t.PostStart, t.PreStop = nil, nil, nil
	}
	if t.Once.Entrypoint != nil {
		t.Entrypoint, t.Command = t.Once.Entrypoint, nil
	}
	if t.Once.Command != nil {
		t.Command = t.Once.Command
	}
	if len(t.Once.Env) > 0 {
		env := maps.Clone(t.Once.Env)
		for name, value := range t.Env {
			if _, replaced := env[name]; !replaced {
				env[name] = value
			}
		}
		t.Env = env
	}
	return t
}

// SplitRuns partitions tasks into replicas and runs, preserving their order.
func SplitRuns(tasks []Task) (replicas, runs []Task) {
	for i := range tasks {
		if tasks[i].Run != nil {
			runs = append(runs, tasks[i])
		}
	}
	if len(runs) == 0 {
		return tasks, nil
	}
	for i := range tasks {
		if tasks[i].Run == nil {
			replicas = append(replicas, tasks[i])
		}
	}
	return replicas, runs
}
