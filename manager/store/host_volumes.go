package store

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// hostCopiesOf is CopiesOf for a host directory, whose records follow from its claims.
func (v *View) hostCopiesOf(id swarm.VolumeID) []swarm.KeptVolume {
	records := v.HostDirectoriesOf(v.VolumeOwner(id)).Volumes(v.ResolveVolume, v.BackupsOf(id), v.RestoresOf(id))
	return slices.DeleteFunc(records, func(record swarm.KeptVolume) bool { return record.ID != id })
}

// HostVolumes returns the records of all host directories. Volumes leaves them out, so that nothing moves or deletes them.
func (v *View) HostVolumes() []swarm.KeptVolume {
	return v.HostDirectories().Volumes(v.ResolveVolume, v.Backups(), v.Restores())
}

// putHostVolume is putVolume for a host directory that a site recovery knows only from a backup. The claim has no
// service, so whichever mounts the directory waits for it.
func (ch *change) putHostVolume(volume swarm.KeptVolume) {
	root, _ := hostdir.PathOf(volume.ID)
	stack := ch.view().VolumeOwner(volume.ID)
	for _, slot := range cmp.Or(volume.Slots, swarm.NewSlotSet(1)).List() {
		put(ch.txn, tableHostDirectories, hostdir.Claim{
			Node: volume.Node, Path: root, Service: swarm.NewServiceID(stack, ""), Slot: slot, Since: volume.Created, Served: true,
			Role: hostdir.Role{Data: true, Root: root, Separate: volume.Slots != ""}, Stamp: volume.Stamp,
		})
	}
	ch.marks.stack(stack)
}

// switchHostDirectory is switchToStaged for a host directory. The replicas that are restored claim the directory on the
// restore's node, and give up the files on any other, which stay where they are.
func (ch *change) switchHostDirectory(r swarm.Restore) {
	root, _ := hostdir.PathOf(r.Volume)
	name, stack := ch.view().VolumeName(r.Volume), ch.view().VolumeOwner(r.Volume)
	all := ch.view().HostDirectoriesOf(stack).Where(func(c hostdir.Claim) bool {
		return c.VolumeName() == name && (!c.Role.Separate || r.Slots == "" || r.Slots.Has(c.Slot))
	})
	restored := all.Current()
	if len(restored) == 0 && r.Service != "" { // the service has not run yet
		role := hostdir.Role{Data: true, Root: root, Separate: r.Slots != ""}
		restored = hostdir.Claims{{Path: root, Service: r.Service, Slot: max(r.Slots.First(), 1), Role: role}}
	}
	for _, c := range all.Where(func(c hostdir.Claim) bool { return c.Node != r.To && !c.Released }) {
		c.Abandoned, c.Released = ch.now, true
		put(ch.txn, tableHostDirectories, c)
		ch.excuseRefusals(c.Node)
		ch.marks.node(c.Node)
	}
	for _, c := range restored {
		next := hostdir.Claim{Node: r.To, Path: c.Path, Service: c.Service, Slot: c.Slot, Since: ch.now, Served: true, Role: c.Role, Stamp: r.After}
		next.Abandoned = ch.lastAbandoned(next.Directory())
		put(ch.txn, tableHostDirectories, next)
	}
	ch.marks.stack(stack)
	ch.marks.node(r.To)
}

// lastAbandoned returns when a user last gave up the files of a directory.
func (ch *change) lastAbandoned(dir hostdir.Directory) (last time.Time) {
	for _, c := range ch.view().HostDirectories() {
		if c.Directory() == dir && c.Abandoned.After(last) {
			last = c.Abandoned
		}
	}
	return last
}
