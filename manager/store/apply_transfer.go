package store

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// VolumeNames returns the names of the volumes that were renamed or handed to another stack.
func (v *View) VolumeNames() []swarm.VolumeName {
	return list[swarm.VolumeName](v.txn, tableVolumeNames, byID)
}

// VolumeName returns the name under which users and Compose files know a volume.
func (v *View) VolumeName(id swarm.VolumeID) swarm.VolumeID {
	if name, renamed := get[swarm.VolumeName](v.txn, tableVolumeNames, string(id)); renamed {
		return name.Name
	}
	return id
}

// ResolveVolume returns the ID of the volume that has or had a name.
func (v *View) ResolveVolume(name swarm.VolumeID) swarm.VolumeID {
	return ownership.Names(v.VolumeNames()).Resolve(name)
}

// VolumeOwner returns the stack that a volume belongs to.
func (v *View) VolumeOwner(id swarm.VolumeID) swarm.StackName {
	return swarm.ServiceID(v.VolumeName(id)).Stack()
}

// VolumesOwnedBy returns the records of the volumes that belong to a stack. Unlike VolumesOf, it
// follows transfers.
func (v *View) VolumesOwnedBy(stack swarm.StackName) []swarm.KeptVolume {
	owned := slices.DeleteFunc(v.VolumesOf(stack), func(volume swarm.KeptVolume) bool { return v.VolumeName(volume.ID) != volume.ID })
	for name := range each[swarm.VolumeName](v.txn, tableVolumeNames, byID) {
		if name.Name != name.ID && swarm.ServiceID(name.Name).Stack() == stack && !hostdir.IsVolume(name.ID) {
			owned = append(owned, v.CopiesOf(name.ID)...)
		}
	}
	return owned
}

// CopiesOf returns the records of a volume on all nodes.
func (v *View) CopiesOf(id swarm.VolumeID) []swarm.KeptVolume {
	if hostdir.IsVolume(id) {
		return v.hostCopiesOf(id)
	}
	return list[swarm.KeptVolume](v.txn, tableVolumes, byIDPrefix, volumeKey(id, ""))
}

// RestoresOf returns the restores and drills of a volume, oldest first.
func (v *View) RestoresOf(id swarm.VolumeID) []swarm.Restore {
	return list[swarm.Restore](v.txn, tableRestores, byIDPrefix, backupKey(id, ""))
}

// HoldOn returns the operation that holds a copy of a volume.
func (v *View) HoldOn(volume swarm.KeptVolume) ownership.Hold {
	return ownership.HoldOn(volume, v.RestoresOf(volume.ID))
}

// Restoring returns the restore or undo that is about to replace a volume's data.
func (v *View) Restoring(id swarm.VolumeID) (swarm.Restore, bool) {
	return ownership.Restoring(v.RestoresOf(id), id)
}

// view lets Apply ask the same questions as the leader. It has no tasks.
func (ch *change) view() *View { return &View{txn: ch.txn} }

// shown returns a volume's name for an event.
func (ch *change) shown(id swarm.VolumeID) string { return ch.view().VolumeName(id).Shown() }

// markOwner notifies the watchers of the stack that a volume belongs to.
func (ch *change) markOwner(id swarm.VolumeID) { ch.marks.stack(ch.view().VolumeOwner(id)) }

// keepVolumes stops the expiry of orphaned volumes.
func (ch *change) keepVolumes(ids []swarm.VolumeID) {
	for _, id := range ids {
		ch.unorphan(ch.copiesOf(id))
	}
}

func (ch *change) unorphan(volumes []swarm.KeptVolume) {
	for _, v := range volumes {
		if !v.Orphan.IsZero() && v.Dropped.IsZero() {
			v.Orphan = time.Time{}
			put(ch.txn, tableVolumes, v)
		}
	}
}

// transfer gives a stack what its Head takes over. It runs in the log entry that accepts Head, so
// there is no state in between, and no node takes part.
func (ch *change) transfer(record *swarm.StackRecord) {
	t := record.Transfer
	if record.Transfer = nil; t == nil {
		return
	}
	if t.From != "" && record.Accepted.Content == "" {
		ch.takeOver(record, *t)
	}
	for _, next := range t.Volumes {
		ch.renameVolume(next.ID, next.Name)
	}
}

func (ch *change) renameVolume(id, to swarm.VolumeID) {
	from := ch.view().VolumeName(id)
	if from == to {
		return
	}
	ch.markOwner(id)
	for _, name := range ownership.Names(ch.view().VolumeNames()).Rename(id, to) {
		put(ch.txn, tableVolumeNames, name)
	}
	ch.markOwner(id)
	if len(ch.copiesOf(id)) > 0 {
		ch.event(swarm.Event{Kind: "volume", Stack: swarm.ServiceID(to).Stack(), Text: "volume " + from.Shown() + " is now " + to.Shown()})
	}
}

// takeOver continues the record of a renamed stack under its new name.
func (ch *change) takeOver(record *swarm.StackRecord, t swarm.Transfer) {
	for _, preview := range []bool{false, true} {
		content := ch.variables(record.Source, t.From, preview)
		if content != "" && ch.variables(record.Source, record.Name, preview) == "" {
			ch.writeVariables(Variables{Stack: record.Name, Preview: preview, Content: content, Source: record.Source})
			ch.writeVariables(Variables{Stack: t.From, Preview: preview})
		}
	}
	former, exists := ch.renameStack(t.From, record.Name)
	if !exists { // it was removed earlier
		if ch.view().Keyspace(record.Name).KeyCount() == 0 {
			ch.renameKeyspace(t.From, record.Name)
			ch.adoptKeyspace(*record)
		}
		return
	}
	if former.Preview != nil {
		ch.followRenamedNetworks(former.Preview, t.From, record.Name)
	}
	former.Source, former.Path, former.Warnings, former.Inputs = record.Source, record.Path, record.Warnings, record.Inputs
	former.Gate, former.Applied, former.Transfer = record.Gate, record.Applied, nil
	former.Joint = swarm.Joint{ // it cannot return to a revision of its former name
		Commits:   slices.Concat(former.Joint.Commits, record.Joint.Commits),
		Withdrawn: former.Joint.Withdrawn,
	}
	if former.LogKey == "" && record.LogKey != "" { // its logs are stored under its name
		former.LogKey = string(t.From)
	}
	former.History = slices.Clone(former.History)
	revisions := []*swarm.Rendered{&former.Accepted, &former.Healthy, &former.Rollout.From, &former.Rollout.To}
	for i := range former.History {
		revisions = append(revisions, &former.History[i].To)
	}
	for _, revision := range revisions {
		if revision.Content = t.Revisions[revision.Content]; revision.Content == "" { // it is newer than the transfer
			*revision = swarm.Rendered{}
		}
	}
	former.History = slices.DeleteFunc(former.History, func(e swarm.Ended) bool { return e.To.Content == "" })
	*record = former
}
