package guard

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

const revert = "revert the change to keep using the data"

// CheckData returns the ways in which a change would separate services from their data.
func (k Cluster) CheckData(c Change) []Question {
	return slices.Concat(k.hiddenData(c), k.unreachableDirectories(c), k.displacedData(c), k.emptyNamesakes(c),
		k.droppedTakeovers(c), k.undeclaredRenames(c), k.detachedNamesakes(c),
		k.refusedNamesakes(c), k.unknownOrigins(c))
}

func (k Cluster) hasVolume(id swarm.VolumeID) bool {
	return slices.ContainsFunc(k.Volumes(), func(v swarm.KeptVolume) bool { return v.ID == id && v.Current() })
}

func (k Cluster) hiddenData(c Change) (found []Question) {
	for _, risk := range policy.StorageRisks(c.withUnprovenSwitches(), cmp.Or(c.Mounted, c.Next), policy.Storage{
		Where:     k.HoldsData,
		Exists:    k.hasVolume,
		Continued: func(mount swarm.Mount) bool { return k.continues(c, mount) },
		Written:   func(mount swarm.Mount) bool { return k.HostDirectories().Written(mount, c.Stack, c.Former) },
		WorkTree:  c.WorkTree,
		Names:     k.namesAfter(c),
		Deployed:  c.Healthy != nil || k.directoriesInUse(c),
	}) {
		found = append(found, Question{risk, revert})
	}
	return found
}

// withUnprovenSwitches returns Running with the healthy services that an unfinished revision takes away from
// their data, if the change mounts yet something else there. The approval of that revision does not cover
// this, and what it mounts may not hold any data yet.
func (c Change) withUnprovenSwitches() *swarm.Stack {
	if c.Running == nil || c.Healthy == nil {
		return c.Running
	}
	all := *c.Running
	for _, healthy := range c.Healthy.Services {
		approved, wasKept := c.Before.Service(healthy.Name)
		next, stays := c.Next.Service(healthy.Name)
		changesAgain := func(m swarm.Mount) bool {
			unproven := c.dataAt(approved, m.Target)
			return unproven != c.dataAt(healthy, m.Target) && (unproven != c.dataAt(next, m.Target) || stays != wasKept)
		}
		if slices.ContainsFunc(healthy.Task.Mounts, changesAgain) {
			all.Services = append(slices.Clip(all.Services), healthy)
		}
	}
	return &all
}

// dataAt identifies the files that a service writes at a mount point, or returns "".
func (c Change) dataAt(service swarm.Service, target string) string {
	for _, m := range service.Task.Mounts {
		if data := m.WrittenData(c.Stack); m.Target == target && data != "" {
			return path.Join(data, m.Subpath)
		}
	}
	return ""
}

// namesAfter names the volumes that a change adds as its files do. The others keep their current names.
func (k Cluster) namesAfter(c Change) ownership.Names {
	names := k.names()
	for _, volume := range c.Next.Volumes {
		id, name := ownership.Declared(c.Stack, volume), swarm.NewVolumeID(c.Stack, volume.Name)
		if !volume.External && names.Of(id) != name && !singlewriter.Writes(c.Running, string(id)) {
			names = names.Rename(id, name)
		}
	}
	return names
}

// continues reports whether removing a service leaves no service looking for the data of one of its
// mounts. That is so if an arriving writer of another stack takes it over. It is also so in a rollback
// that adds no service in its place: the newest commit still has the service.
func (k Cluster) continues(c Change, mount swarm.Mount) bool {
	samePath := func(m swarm.Mount) bool { return m.Target == mount.Target }
	if c.Rollback {
		return !slices.ContainsFunc(c.Next.Services, func(s swarm.Service) bool {
			former, _ := c.Before.Service(s.Name)
			data := c.dataAt(s, mount.Target)
			return data != "" && data != c.dataAt(former, mount.Target)
		})
	}
	return slices.ContainsFunc(k.Future().receivers(c), func(w singlewriter.Writer) bool {
		return w.Stack != c.Stack && slices.ContainsFunc(w.Spec.Mounts, func(m swarm.Mount) bool {
			return samePath(m) && m.WrittenData(w.Stack) == mount.WrittenData(c.Stack) && m.Subpath == mount.Subpath
		})
	})
}

// displacedData finds the removed services whose successor is unclear: a service with another name takes
// over the volume in another stack, while a new service in its own stack starts without it.
func (k Cluster) displacedData(c Change) (found []Question) {
	for _, former := range singlewriter.AbandonedWriters(c.Before, c.Next) {
		at := slices.IndexFunc(c.Next.Services, func(s swarm.Service) bool {
			_, existed := c.Before.Service(s.Name)
			return !existed && slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return former.MayKeepDataAt(m.Target) })
		})
		if _, stays := c.Next.Service(former.Service.Name); stays || at < 0 {
			continue
		}
		for _, heir := range k.Future().arriving {
			if shared := heir.Shared(former.Writer); len(shared) > 0 && heir.Service.Name != former.Service.Name {
				service, data := c.Next.Services[at].Name, shared[0].WrittenData(heir.Stack)
				found = append(found, Question{c.risk(swarm.RiskDisplacedData, service, data,
					"%s would start without the data of %s in %s, which %s takes over",
					service, former.Service.Name, k.shown(swarm.VolumeID(data)), heir.ID()), revert})
			}
		}
	}
	return found
}

// emptyNamesakes finds the services that move to another stack without their data, which a different service
// takes over. No data is left unused, so it would otherwise look like a rename.
func (k Cluster) emptyNamesakes(c Change) (found []Question) {
	for _, former := range singlewriter.WritersOf(c.Before) {
		if _, stays := c.Next.Service(former.Service.Name); stays {
			continue
		}
		for _, mount := range former.Spec.Mounts {
			data := mount.WrittenData(c.Stack)
			if data == "" || !former.MayKeepDataAt(mount.Target) || !singlewriter.Writes(c.Next, data) && !k.continues(c, mount) {
				continue
			}
			for _, w := range k.Future().arriving {
				moved := w.Service.Name == former.Service.Name && slices.Contains(k.Changed, w.Stack)
				if moved && w.MayKeepDataAt(mount.Target) && len(w.Shared(former.Writer)) == 0 {
					found = append(found, Question{c.risk(swarm.RiskDisplacedData, former.Service.Name, data,
						"%s would start without the data of %s in %s, which another service takes over",
						w.ID(), former.Service.Name, k.shown(swarm.VolumeID(data))), revert})
				}
			}
		}
	}
	return found
}

func (k Cluster) droppedTakeovers(c Change) (found []Question) {
	for _, id := range c.Dropped {
		if k.names().Owner(id) != c.Stack {
			found = append(found, Question{c.risk(swarm.RiskDroppedTakeover, "", string(id),
				"no service would use the data in %s, which an earlier commit of this stack was approved to take over",
				k.shown(id)), "put x-gitswarm.was back to keep using the data"})
		}
	}
	return found
}

// undeclaredRenames finds signs that a new stack is a removed one under another name. Its volumes would
// start empty, and the former ones would be deleted. A stack that returns to git finds those that it left.
func (k Cluster) undeclaredRenames(c Change) (found []Question) {
	for _, volume := range c.Next.Volumes {
		hasOrigin := volume.External || volume.ID != "" || volume.Was != ""
		id := swarm.NewVolumeID(c.Stack, volume.Name)
		restored := func(v swarm.KeptVolume) bool { return v.ID == id && v.Current() && !v.Asked }
		if !c.New || hasOrigin || slices.ContainsFunc(k.Volumes(), restored) {
			continue
		}
		if orphan, node := k.orphanNamed(c, volume.Name); orphan != "" {
			was := k.names().Owner(orphan)
			risk := c.risk(swarm.RiskUndeclaredRename, "", string(orphan),
				"this new stack would start with an empty volume %s, while removed stack %s leaves data in volume %s on %s",
				volume.Name, was, k.shown(orphan), node)
			risk.Empty = id
			found = append(found, Question{risk, fmt.Sprintf("if this is a rename, add `x-gitswarm: {was: %s}` "+
				"to the Compose file to keep the data, or `name: %[1]s` to keep the name too", was)})
		}
	}
	return found
}

// detachedNamesakes finds the databases of a new stack that start empty beside their namesakes in a stack
// without a source. No commit removes that stack, so nothing else would show that it was renamed.
func (k Cluster) detachedNamesakes(c Change) (found []Question) {
	if !c.New || c.Former != "" || k.Detached == nil {
		return nil
	}
	for _, w := range singlewriter.WritersOf(c.Next) {
		for _, former := range k.Detached() {
			for _, id := range k.missedByNamesake(w, former) {
				risk := c.risk(swarm.RiskUndeclaredRename, w.Service.Name, string(id),
					"%s would start empty, while %s, whose source was removed, has data in volume %s", w.Service.Name, former.ID(), k.shown(id))
				found = append(found, Question{risk, fmt.Sprintf("if this is a rename, add `x-gitswarm: {was: %s}` to the Compose file", former.Stack)})
			}
		}
	}
	return found
}

// refusedNamesakes finds the databases that start empty although they may be moving from a refused stack.
// That stack would have asked about the data that it leaves.
func (k Cluster) refusedNamesakes(c Change) (found []Question) {
	for _, former := range c.Refused {
		for _, w := range singlewriter.NewWriters(c.Before, c.Next) {
			for _, id := range k.missedByNamesake(w, former) {
				found = append(found, Question{c.risk(swarm.RiskDisplacedData, w.Service.Name, string(id),
					"%s would start empty, while %s, whose commit was refused, has data in volume %s",
					w.Service.Name, former.ID(), k.shown(id)), "if the service moves, mount that volume"})
			}
		}
	}
	return found
}

// missedByNamesake returns the volumes with a former writer's data for which its namesake has empty ones.
func (k Cluster) missedByNamesake(w, former singlewriter.Writer) (missed []swarm.VolumeID) {
	for _, mount := range former.Spec.Mounts {
		startsEmpty := func(m swarm.Mount) bool {
			return m.Target == mount.Target && m.Kind == swarm.MountVolume && k.HoldsData(swarm.VolumeID(m.WrittenData(w.Stack))) == ""
		}
		id := swarm.VolumeID(mount.WrittenData(former.Stack))
		namesake := former.Service.Name == w.Service.Name && former.MayKeepDataAt(mount.Target)
		if namesake && slices.ContainsFunc(w.Spec.Mounts, startsEmpty) && k.HoldsData(id) != "" {
			missed = append(missed, id)
		}
	}
	return missed
}

// orphanNamed returns a volume with the given name that a removed stack leaves behind, and its node.
func (k Cluster) orphanNamed(c Change, name string) (swarm.VolumeID, string) {
	names := k.names()
	for _, volume := range k.Volumes() {
		stack := names.Owner(volume.ID)
		removed := !volume.Orphan.IsZero() || slices.Contains(k.Removed, stack)
		namesake := stack != c.Stack && names.Of(volume.ID) == swarm.NewVolumeID(stack, name)
		exists := volume.Dropped.IsZero() && !volume.Moved() && !volume.Asked
		if !removed || !namesake || !exists || ownership.Owns(c.Next, volume.ID) {
			continue
		}
		if node := k.HoldsData(volume.ID); node != "" {
			return volume.ID, node
		}
	}
	return "", ""
}
