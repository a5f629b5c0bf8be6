package store

import (
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

// DataState returns what the cluster knows about the copies of a volume. See copies.Of.
func (v *View) DataState(id swarm.VolumeID) copies.State {
	return copies.State{Now: v.Now(), Nodes: v.Nodes(), Records: v.CopiesOf(id), Backups: v.BackupsOf(id), Targets: v.BackupTargets()}
}
