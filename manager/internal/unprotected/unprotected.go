// Package unprotected determines from the reports of nodes which data of a service is in no copy of its volumes.
// It is pure, and does not know whether the service has backups or a standby copy.
package unprotected

import "github.com/gitswarm/gitswarm/swarm"

// Data returns the stray data of a service's replicas on a node, as the last container of each reported it.
// That container may have ended. Of several findings, it returns one that is main data, if there is any.
func Data(tasks []swarm.Task, service swarm.ServiceID, node swarm.NodeID) (found swarm.StrayData) {
	for i := range tasks {
		task := &tasks[i]
		if !task.Status.Stray.Layer || task.Service != service || task.Node != node || found.Path != "" {
			continue
		}
		if !isReplaced(tasks, task) {
			found = task.Status.Stray
		}
	}
	return found
}

// isReplaced reports whether a later task of the same replica has started on the same node.
func isReplaced(tasks []swarm.Task, task *swarm.Task) bool {
	for i := range tasks {
		t := &tasks[i]
		if t.Run == nil && t.Replica() == task.Replica() && t.Node == task.Node && t.Status.Started.After(task.Status.Started) {
			return true
		}
	}
	return false
}
