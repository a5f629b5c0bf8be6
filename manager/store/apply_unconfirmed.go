package store

import "github.com/gitswarm/gitswarm/swarm"

// stopUnconfirmed stops the tasks that may be about to serve outdated files on a node that has returned to a
// restored cluster. It runs in the entry that makes the node ready, so no traffic reaches them. A task's record
// does not list its mounts, so it goes by the stack; placement holds only the replacements that mount the volume.
func (ch *change) stopUnconfirmed(node swarm.Node) {
	view := ch.view()
	cluster, _ := view.Cluster()
	nodes := view.Nodes()
	owners, shared := make(map[swarm.StackName]bool), false
	for _, v := range volumesOn(ch.txn, node.ID) {
		if _, unconfirmed := v.Unconfirmed(node, nodes, cluster.Epoch); unconfirmed {
			_, owned := view.Stack(view.VolumeOwner(v.ID))
			owners[view.VolumeOwner(v.ID)], shared = true, shared || !owned
		}
	}
	for _, task := range values(ch.tasks.on(node.ID)) {
		if stack := task.Service.Stack(); task.Status.State.Live() && (shared || owners[stack]) {
			ch.desire(swarm.Desire{Task: task.ID, Desired: swarm.DesiredStop, Excused: "its node may have outdated data"})
			ch.marks.stack(stack)
		}
	}
}
