package store

import (
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// UpdateStandby records the state of the standby copy of volumes that are synced together.
type UpdateStandby struct {
	Node    swarm.NodeID      `cbor:"1,keyasint,omitempty"` // node that holds the volumes
	Volumes []swarm.VolumeID  `cbor:"2,keyasint,omitempty"`
	Copy    swarm.StandbyCopy `cbor:"3,keyasint,omitzero"`
}

func (ch *change) updateStandby(update UpdateStandby) error {
	for _, id := range update.Volumes {
		volume, ok := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(id, update.Node))
		if !ok || !volume.Current() {
			return fmt.Errorf("update standby of volume %s: it is no longer on node %s: %w", id, update.Node, ErrStale)
		}
		volume.Standby = update.Copy
		put(ch.txn, tableVolumes, volume)
	}
	return nil
}
