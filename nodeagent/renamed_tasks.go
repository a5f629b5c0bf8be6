package nodeagent

import "github.com/gitswarm/gitswarm/swarm"

// renamedTasks returns the tasks of a service that were created under a former name of its stack. A rename
// replaces no container, so the runtime still knows them by that name.
func (a *Agent) renamedTasks(service swarm.ServiceID) (ids []swarm.TaskID) {
	for _, w := range a.everyone() {
		w.mu.Lock()
		if w.task.Service == service && w.id.VolumeStack(service) != service.Stack() {
			ids = append(ids, w.id)
		}
		w.mu.Unlock()
	}
	return ids
}
