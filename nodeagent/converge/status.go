package converge

import (
	"cmp"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Status returns what to say of a task. Its state is never less than that of
// the last report, and an ended task's status never changes. Times are left to
// the manager.
func Status(want *swarm.AssignedTask, seen Observed) swarm.TaskStatus {
	if !seen.Last.State.Live() {
		seen.Last.Writes = seen.Last.Writes.With(seen.Writes)
		return seen.Last
	}
	status := derive(want, seen)
	status.Writes = seen.Last.Writes.With(seen.Writes)
	if status.State.Running() && seen.OOMKills > 0 {
		status.OOMKills, status.Message = seen.OOMKills, withOOMKills(status.Message, seen.OOMKills)
	}
	if status.State.Running() {
		status.Incomplete, status.Hidden = seen.Incomplete, seen.Hidden
	}
	if seen.Check == nil || seen.Health.Passed { // it outlasts the container, so that the next one can be compared
		status.Closed = seen.Closed
	}
	status.StartedEmpty = cmp.Or(seen.StartedEmpty, seen.Last.StartedEmpty)
	status.DataChange = cmp.Or(seen.DataChange, seen.Last.DataChange)
	if status.EmptyMounts = seen.EmptyMounts; status.State == swarm.TaskPreparing && seen.MissingDirectory != "" {
		status.MissingDirectory, status.Message = seen.MissingDirectory, seen.Awaits
	}
	status.Stray = *cmp.Or(seen.Stray, &seen.Last.Stray) // it outlasts the container
	status.Reloads = seen.Last.Reloads
	if status.State == swarm.TaskHealthy {
		status.Reloads = seen.Reload
	}
	if seen.Recovering && status.State < seen.Last.State {
		status.Message = cmp.Or(status.Message, "is starting again after its node rebooted")
		status.Unready = seen.Last.State == swarm.TaskHealthy
	}
	if status.State < seen.Last.State {
		status.State = seen.Last.State
	}
	return status
}

func derive(want *swarm.AssignedTask, seen Observed) swarm.TaskStatus {
	asked := want == nil || want.Desired >= swarm.DesiredStop
	switch {
	case seen.Container == Exited && seen.Refused == nil:
		return exited(asked, seen)

	case seen.Container == Running && seen.Initializing:
		return swarm.TaskStatus{State: swarm.TaskStarting, Message: "is initializing its database"}

	case seen.Container == Running:
		if seen.Check == nil && seen.Fetched && seen.Silent == "" || seen.Health.Passed {
			return swarm.TaskStatus{State: swarm.TaskHealthy, Message: cmp.Or(seen.Health.complaint(), seen.Log, seen.Unheard)}
		}
		return swarm.TaskStatus{State: swarm.TaskStarting, Message: cmp.Or(seen.Health.complaint(), seen.Silent, seen.Log)}

	case seen.Refused != nil:
		return swarm.TaskStatus{State: swarm.TaskRejected, Message: seen.Refused.Message, Cause: seen.Refused.Cause}

	case seen.vanished():
		return swarm.TaskStatus{
			State:   swarm.TaskFailed,
			Message: "container not found: the node rebooted, or the container was removed externally",
			Cause:   swarm.CauseEnvironment,
		}

	case asked:
		return swarm.TaskStatus{State: swarm.TaskStopped, Message: "stopped before it started"}

	case seen.Container == Created && seen.Attached, want.Offline && seen.Fetched: // the rest takes no time once the address is free
		return swarm.TaskStatus{State: swarm.TaskPrepared, Message: seen.Awaits}

	case seen.Pulled > 0 && !seen.Fetched:
		return swarm.TaskStatus{State: swarm.TaskPreparing, Message: fmt.Sprintf("pulling %d%%", seen.Pulled), Pulled: seen.Pulled}
	}
	return swarm.TaskStatus{State: swarm.TaskPreparing}
}

func exited(asked bool, seen Observed) swarm.TaskStatus {
	exit := seen.Exit
	status := swarm.TaskStatus{Exit: &exit, OOM: seen.endedByOOM()}
	status.Message = fmt.Sprintf("exited %d after %s", exit, lived(seen.Ended.Sub(seen.Started)))

	switch {
	case seen.Unhealthy():
		status.State, status.Cause = swarm.TaskFailed, swarm.CauseContent
		status.Message = "unhealthy: " + seen.Health.lastOutput()
	case seen.Cut && !asked:
		status.State, status.Cause = swarm.TaskFailed, swarm.CauseEnvironment
		status.Message = "the container whose network it shares has exited"
	case seen.Stale != "" && !asked:
		status.State, status.Cause = swarm.TaskFailed, swarm.CauseEnvironment
		status.Message = "could not reload its files: " + seen.Stale
	case seen.Lost && asked:
		status = swarm.TaskStatus{State: swarm.TaskStopped, Message: "terminated because its node or its shim stopped"}
	case seen.Lost:
		status = swarm.TaskStatus{State: swarm.TaskFailed, Cause: swarm.CauseEnvironment, Message: "terminated because its node or its shim stopped"}
	case asked:
		status.State = swarm.TaskStopped
	case exit == 0:
		status.State = swarm.TaskComplete
	default:
		status.State, status.Cause = swarm.TaskFailed, swarm.CauseContent
		if status.OOM {
			status.Message = "out of memory: " + status.Message
		}
		if seen.NotExecutable != "" {
			status.Message += ": " + seen.NotExecutable
		}
	}
	return status
}

const (
	exitKilled = 137 // 128 + SIGKILL

	// oomExitDelay is how long a main process may take to give up after the OOM killer has ended another one.
	oomExitDelay = time.Minute
)

// endedByOOM reports whether an OOM kill explains the container's exit. OOM alone does not: it stays set after
// the kill of any process, however long the container has survived it.
func (o Observed) endedByOOM() bool {
	return o.OOM && (o.Exit == exitKilled || o.LastOOMKill.IsZero() || o.Ended.Sub(o.LastOOMKill) < oomExitDelay)
}

// withOOMKills adds to the message of a running task that it has lost processes to the OOM killer.
func withOOMKills(message string, kills int) string {
	text := "out of memory: 1 process killed since the container started"
	if kills > 1 {
		text = fmt.Sprintf("out of memory: %d processes killed since the container started", kills)
	}
	if message == "" {
		return text
	}
	return message + " (" + text + ")"
}

// lived is a duration for people: "450ms", "2s", "5m0s".
func lived(d time.Duration) time.Duration {
	switch {
	case d <= 0:
		return 0
	case d < time.Second:
		return d.Round(10 * time.Millisecond)
	case d < 10*time.Minute:
		return d.Round(time.Second)
	}
	return d.Round(time.Minute)
}
