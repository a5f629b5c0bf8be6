package guard

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/editdistance"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// unknownOrigins finds the volumes that would start empty because x-gitswarm.was names nothing, although the cluster
// has data that it may mean. Without such data, the file is being deployed to a new cluster or environment.
func (k Cluster) unknownOrigins(c Change) (found []Question) {
	for _, volume := range c.Next.Volumes {
		id, was := ownership.Declared(c.Stack, volume), volume.Was
		if was == "" && c.New && c.Before == nil && c.Next.Was != "" {
			if orphan, _ := k.orphanNamed(c, volume.Name); orphan == "" { // see undeclaredRenames
				was = swarm.NewVolumeID(c.Next.Was, volume.Name)
			}
		}
		exists := func(v swarm.KeptVolume) bool { return v.ID == id }
		if was == "" || volume.External || ownership.Owns(c.Before, id) || slices.ContainsFunc(k.Volumes(), exists) {
			continue
		}
		if meant := k.likelyOrigin(was); meant != "" {
			risk := c.risk(swarm.RiskUndeclaredRename, "", string(meant),
				"volume %s would start empty, because x-gitswarm.was refers to %s, which does not exist", volume.Name, was)
			risk.Empty = id
			found = append(found, Question{risk, fmt.Sprintf("to keep the data of %s, correct x-gitswarm.was", k.shown(meant))})
		}
	}
	return found
}

// likelyOrigin returns a volume with data whose name is close to the given one, or else one that no stack will declare.
func (k Cluster) likelyOrigin(was swarm.VolumeID) swarm.VolumeID {
	var names []string
	var unclaimed []swarm.VolumeID
	for _, v := range k.Volumes() {
		if !v.Current() || v.Asked {
			continue
		}
		names = append(names, string(k.names().Of(v.ID)))
		if !slices.ContainsFunc(k.Future().stacks, func(stack *swarm.Stack) bool { return ownership.Owns(stack, v.ID) }) {
			unclaimed = append(unclaimed, v.ID)
		}
	}
	var similar []swarm.VolumeID
	for _, name := range editdistance.Nearest(string(was), names) {
		similar = append(similar, k.names().Resolve(swarm.VolumeID(name)))
	}
	for _, id := range slices.Concat(similar, unclaimed) {
		if k.HoldsData(id) != "" {
			return id
		}
	}
	return ""
}
