package store

import "github.com/gitswarm/gitswarm/swarm"

// endLocal records that a cluster created by `gitswarm up` now deploys from git. Removing the source
// does not undo it.
func (ch *change) endLocal() {
	cluster, _ := get[swarm.Cluster](ch.txn, tableCluster, tableCluster)
	if !cluster.Settings.Local {
		return
	}
	cluster.Settings.Local, cluster.Version = false, ch.index
	put(ch.txn, tableCluster, cluster)
	ch.event(swarm.Event{Kind: "cluster", Text: "the cluster follows git, so `gitswarm up` and `gitswarm down` no longer change it"})
}
