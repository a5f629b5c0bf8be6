package store

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// recordRepositoryVolume records a task's copy of a path of the repository that has been written to. Replicas
// that wrote on several nodes before they could be brought together each keep their copy.
func (ch *change) recordRepositoryVolume(t swarm.Task, id swarm.VolumeID) {
	records := ch.copiesOf(id)
	_, isMember := get[swarm.Node](ch.txn, tableNodes, string(t.Node))
	if !isMember || slices.ContainsFunc(records, func(v swarm.KeptVolume) bool { return v.Node == t.Node }) {
		return
	}
	volume := swarm.KeptVolume{ID: id, Node: t.Node, Created: ch.now}
	hasCopy := slices.ContainsFunc(records, func(v swarm.KeptVolume) bool { return v.Current() && v.Slots.Has(t.Slot) })
	if t.Run == nil && !t.Job && !hasCopy {
		volume.Slots = swarm.NewSlotSet(t.Slot)
	}
	ch.writeVolume(ch.reconcileWithReport(volume))
}
