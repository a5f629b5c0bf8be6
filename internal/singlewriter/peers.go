package singlewriter

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Peers returns the volumes of the other replicas, each with its slot, if id is the implicit volume of a replica that
// needs a node of its own. It cannot use the nodes of the wanted ones, even while they are stopped. On the node of
// one that is scaled away, it would keep that one from returning.
func Peers(id swarm.VolumeID, stack swarm.StackRecord, service swarm.Service, volumes []swarm.KeptVolume) (wanted, scaledAway []swarm.KeptVolume) {
	first, _ := id.SplitSlot()
	isImplicit := slices.ContainsFunc(service.Task.ImplicitVolumes(), func(m swarm.Mount) bool {
		mounted, _ := swarm.NewVolumeID(stack.Name, m.Source).SplitSlot()
		return mounted == first
	})
	if !isImplicit || service.MaxPerNode != 1 && !NeedsOwnNode(&service) {
		return nil, nil
	}
	replicas, _ := stack.ReplicasOf(&service)
	for _, v := range volumes {
		other, slot := v.ID.SplitSlot()
		switch v.Slots = swarm.NewSlotSet(slot); {
		case other != first || v.ID == id || !v.Current():
		case slot <= replicas:
			wanted = append(wanted, v)
		default:
			scaledAway = append(scaledAway, v)
		}
	}
	return wanted, scaledAway
}
