package store

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// noteWrites records the implicit volumes that a task's node has found written. That happens in the log entry
// of the report, so a replica's next task is never placed without knowing of them.
func (ch *change) noteWrites(id swarm.TaskID, report swarm.Writes) {
	t, ok := ch.tasks.get(id)
	if !ok || t.Status.Writes.With(report) == t.Status.Writes {
		return
	}
	fresh := report.Written &^ t.Status.Writes.Written
	t.Status.Writes = t.Status.Writes.With(report)
	ch.tasks.put(t)
	ch.marks.stack(t.Service.Stack())
	for i, mount := range t.Implicit {
		switch {
		case fresh&(1<<i) == 0:
		case mount.Repository:
			ch.recordRepositoryVolume(t, swarm.VolumeID(mount.Source))
		default:
			ch.recordImplicitVolume(t, swarm.VolumeID(mount.Source))
		}
	}
}

// recordImplicitVolume makes the files that a task has written the volume's data, unless it has data already.
func (ch *change) recordImplicitVolume(t swarm.Task, id swarm.VolumeID) {
	records := ch.copiesOf(id)
	node, isMember := get[swarm.Node](ch.txn, tableNodes, string(t.Node))
	if !isMember || slices.ContainsFunc(records, func(v swarm.KeptVolume) bool { return v.Node == t.Node }) {
		return
	}
	if global := t.Slot == 0; !global && slices.ContainsFunc(records, swarm.KeptVolume.Current) {
		ch.event(swarm.Event{Kind: "volume", Stack: t.Service.Stack(), Node: t.Node, Text: fmt.Sprintf(
			"%s wrote to volume %s on %s while its replacement did so elsewhere; those files stay there, unused", t.ID, ch.shown(id), nameOf(node))})
		return
	}
	if first, slot := id.SplitSlot(); slot > 1 && ch.view().VolumeName(first) != first { // its stack was renamed
		ch.renameVolume(id, ch.view().VolumeName(first)+id[len(first):])
	}
	ch.writeVolume(ch.reconcileWithReport(swarm.KeptVolume{ID: id, Node: t.Node, Created: ch.now, Slots: swarm.NewSlotSet(t.Slot)}))
	for _, other := range values(ch.tasks.of(t.Service.Stack())) { // one that was placed meanwhile would run without the data
		if other.Replica() == t.Replica() && other.Run == nil && other.Node != "" && other.Node != t.Node && other.Status.State.Live() {
			ch.desire(swarm.Desire{Task: other.ID, Desired: swarm.DesiredStop, Excused: "its data is on " + nameOf(node)})
		}
	}
}

// checkImplicitVolumes voids a decision that places a replica away from its data. The first write to an implicit
// volume may be recorded after the decision was taken, and it does not change the stack's version.
func (ch *change) checkImplicitVolumes(d swarm.Decision) error {
	placed := slices.Clone(d.Create)
	for _, desire := range d.Desire {
		if t, ok := ch.tasks.get(desire.Task); ok && t.Node == "" {
			t.Node, t.Implicit = desire.Node, desire.Implicit
			placed = append(placed, t)
		}
	}
	for _, t := range placed {
		if t.Node == "" || t.Run != nil || t.Slot == 0 {
			continue
		}
		for _, mount := range t.Implicit {
			id := swarm.VolumeID(mount.Source)
			records := ch.copiesOf(id)
			isHere := slices.ContainsFunc(records, func(v swarm.KeptVolume) bool { return v.Node == t.Node })
			if !mount.Repository && !isHere && slices.ContainsFunc(records, swarm.KeptVolume.Current) {
				return fmt.Errorf("place task %s: volume %s has data on another node: %w", t.ID, id, ErrStale)
			}
		}
	}
	return nil
}
