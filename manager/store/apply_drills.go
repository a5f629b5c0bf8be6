package store

import (
	"fmt"
	"maps"

	"github.com/gitswarm/gitswarm/swarm"
)

// PutDrillHistory replaces what a stack knows about the drills and restores of one of its volumes.
type PutDrillHistory struct {
	Stack   swarm.StackName    `cbor:"1,keyasint,omitempty"`
	Volume  swarm.VolumeID     `cbor:"2,keyasint,omitempty"`
	History swarm.DrillHistory `cbor:"3,keyasint,omitzero"`
}

func (ch *change) putDrillHistory(p PutDrillHistory) error {
	record, ok := get[swarm.StackRecord](ch.txn, tableStacks, string(p.Stack))
	if !ok {
		return fmt.Errorf("record drills of stack %q: %w", p.Stack, ErrNotFound)
	}
	drills := map[swarm.VolumeID]swarm.DrillHistory{}
	maps.Copy(drills, record.Drills) // earlier views share the map
	drills[p.Volume] = p.History
	record.Drills = drills
	put(ch.txn, tableStacks, record) // Version stays, so that no command in flight becomes stale
	ch.marks.stack(record.Name)
	return nil
}
