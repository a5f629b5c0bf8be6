// Package singlewriter decides which services must be the only writers of their data. It enforces
// nothing: the reconciler, admission and the nodes do.
package singlewriter

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Required reports whether a container must wait until the previous writer of its data has stopped.
func Required(service *swarm.Service) bool {
	_, alone := service.WritesAlone()
	return alone || PerReplica(service)
}

// PerReplica reports whether each of a service's several replicas has data of its own: a directory for its
// slot, or a volume as a member of a quorum or as the only replica on its node. Other replicas are assumed
// to share their files.
func PerReplica(service *swarm.Service) bool {
	if service.Overlap || service.Mode != swarm.Replicated || service.Replicas <= 1 {
		return false
	}
	_, bySlot := service.WritesSlotDirectoryAlone()
	writesVolume := func(m swarm.Mount) bool { return m.Named() && !m.ReadOnly }
	return bySlot || (service.Quorum != "" || service.MaxPerNode == 1) && slices.ContainsFunc(service.Task.Mounts, writesVolume)
}
