package store

import (
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

// DataState returns what the cluster knows about the copies of a volume. See copies.Of.
func (v *View) DataState(id swarm.VolumeID) copies.State {
	return v.DataStateAmong(id, v.Nodes())
}

// DataStateAmong is DataState for a caller that has all nodes already. Listing them is most of the cost.
func (v *View) DataStateAmong(id swarm.VolumeID, nodes []swarm.Node) copies.State {
	cluster, _ := v.Cluster()
	return copies.State{
		Now: v.Now(), Cluster: cluster, Nodes: nodes, Records: v.CopiesOf(id), Backups: v.BackupsOf(id), Targets: v.BackupTargets(),
		Restores: v.RestoresOf(id), Windows: v.WindowsOf(id), Abandoned: v.abandonmentsOf(id),
	}
}
