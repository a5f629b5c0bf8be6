package status

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// VolumesOn returns the names of the volumes whose current data is on a node.
func (s Snapshot) VolumesOn(node swarm.NodeID) (names []swarm.VolumeID) {
	for _, v := range s.Volumes {
		if v.Node == node && v.Current() {
			names = append(names, ownership.Names(s.VolumeNames).Of(v.ID))
		}
	}
	return names
}

// RemovalWarnings lists the data that the cluster loses access to when a node is removed.
func (s Snapshot) RemovalWarnings(node swarm.NodeID) (warnings []string) {
	references := s.references()
	for _, id := range s.volumesWithDataOn(node) {
		list := s.copiesOf(id)
		for _, c := range list.Where(func(c copies.Copy) bool { return c.Node == node }) {
			if text := s.removalWarning(list, c, references); text != "" && !slices.Contains(warnings, text) {
				warnings = append(warnings, text)
			}
		}
	}
	return warnings
}

// removalWarning describes the loss of a copy, or returns "" if others make up for it.
func (s Snapshot) removalWarning(list copies.List, c copies.Copy, references *ownership.References) string {
	name, node := s.shown(c.Volume), s.Hostname(c.Node)
	live := list.OfKind(copies.Live).OfSlots(c.Slots).Usable().Where(func(other copies.Copy) bool { return other.Node != c.Node })
	switch {
	case c.Kind == copies.Live && hostdir.IsVolume(c.Volume): // see HostDirectoryWarnings
	case c.Kind == copies.Live && (c.Record.Orphan.IsZero() || len(references.To(c.Volume)) > 0):
		return fmt.Sprintf("volume %s was on %s; run `gitswarm status` for the ways to recover it", name, node)
	case c.Kind == copies.Live:
		return fmt.Sprintf("volume %s of a removed stack was on %s", name, node)
	case c.Kind == copies.Aside:
		return fmt.Sprintf("%s had %s, of volume %s, which can no longer be restored", node, c.Describe(), name)
	case c.Kind == copies.Backup:
		text := s.backupRemovalWarning(list, c)
		switch {
		case text == "" || len(live) == 0:
			return text
		case s.losesMember(s.owner(c.Volume), c.Node):
			return text + "; back it up again once its stack's quorum group is complete"
		}
		return text + "; run `gitswarm volume backup " + name + "`"
	case len(live) == 0:
		return fmt.Sprintf("the %s copy of volume %s was on %s, and the volume has no usable live copy", c.Kind, name, node)
	case c.FailsOver():
		return fmt.Sprintf("the standby copy of volume %s was on %s; the volume cannot fail over until another node has one", name, node)
	}
	return ""
}

// losesMember reports whether a member of one of a stack's quorum groups has its data on a node that is lost or is
// being removed. Until that member is recovered, no other can stop for a backup.
func (s Snapshot) losesMember(stack swarm.StackName, node swarm.NodeID) bool {
	r, _ := s.Record(stack)
	content, _ := s.ContentOf(Target(r))
	lost := func(id swarm.VolumeID) bool {
		return slices.ContainsFunc(s.recordsOf(id), func(v swarm.KeptVolume) bool { return v.Current() && (v.Node == node || !s.there(v.Node)) })
	}
	return content != nil && slices.ContainsFunc(content.Services, func(service swarm.Service) bool {
		return service.Quorum != "" && slices.ContainsFunc(namedVolumes(stack, service, false), lost)
	})
}

// backupRemovalWarning returns "" unless a backup is the newest of its replicas, and is only on its node.
func (s Snapshot) backupRemovalWarning(list copies.List, b copies.Copy) string {
	backups := completed(list).OfSlots(b.Slots)
	if newest, _ := backups.Newest(); newest.ID != b.ID || b.Defect == copies.Lost || isOffsite(b) {
		return ""
	}
	name, node := s.shown(b.Volume), s.Hostname(b.Node)
	if len(list.OfKind(copies.Live)) > 1 && b.Slots != "" {
		name += " (" + volumeslots.Describe(b.Slots) + ")"
	}
	if next, ok := backups.Usable().Where(func(c copies.Copy) bool { return c.Node != b.Node || isOffsite(c) }).Newest(); ok {
		return fmt.Sprintf("the newest backup of volume %s was only on %s, and the next one is %s old", name, node, s.age(next.Taken))
	}
	return fmt.Sprintf("the only backups of volume %s were on %s", name, node)
}
