package swarm

import "slices"

// Completed reports whether a replica's latest task exited 0 and should not be restarted. The tasks
// must be ordered oldest first.
//
// When the Compose file sets no restart policy, Docker Swarm restarts a service but Docker Compose
// does not. gitswarm restarts such a service unless it looks like a one-shot command:
//
//   - It has no ports, routes or health check.
//   - Its latest task was started by a rollout or by `gitswarm restart`.
//   - None of its tasks ran for the whole monitor period of the update policy.
//
// If a release makes a long-running service exit immediately, the rollout therefore still fails.
func (s Service) Completed(tasks []Task) bool {
	if len(tasks) == 0 || tasks[len(tasks)-1].Status.State != TaskComplete {
		return false
	}
	if s.Restart.Condition == RestartNone || s.Restart.Condition == RestartOnFailure {
		return true
	}
	serves := len(s.Ports) > 0 || len(s.Task.HostPorts) > 0 || len(s.Routes) > 0 || s.Task.Health != nil
	last := len(tasks) - 1
	requested := tasks[last].Rollout != 0 || last > 0 && tasks[last].Generation > tasks[last-1].Generation
	if !s.Restart.Implicit || serves || !requested {
		return false
	}
	return !slices.ContainsFunc(tasks, func(t Task) bool {
		status := t.Status
		return status.State.Live() || !status.Started.IsZero() && status.Since.Sub(status.Started) >= s.Update.Monitor
	})
}
