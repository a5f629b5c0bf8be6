package swarm

import "slices"

// Completed reports whether the last of a replica's tasks, oldest first, exited 0 and
// needs no successor.
//
// Without a restart policy in the Compose file, Docker Swarm restarts a service and
// Docker Compose does not. Such a service is restarted unless it proves to be a one-shot:
// it serves nothing, a rollout started it, and none of its tasks outlived the monitor
// period. So a release that makes a long-running service exit at once still fails.
func (s Service) Completed(tasks []Task) bool {
	if len(tasks) == 0 || tasks[len(tasks)-1].Status.State != TaskComplete {
		return false
	}
	if s.Restart.Condition == RestartNone || s.Restart.Condition == RestartOnFailure {
		return true
	}
	serves := len(s.Ports) > 0 || len(s.Task.HostPorts) > 0 || len(s.Routes) > 0 || s.Task.Health != nil
	if !s.Restart.Implicit || serves || tasks[len(tasks)-1].Rollout == 0 {
		return false
	}
	return !slices.ContainsFunc(tasks, func(t Task) bool {
		status := t.Status
		return status.State.Live() || !status.Started.IsZero() && status.Since.Sub(status.Started) >= s.Update.Monitor
	})
}
