package volumeops

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/internal/disruption"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ReleaseVolume unpins the slots that a volume keeps on its node: from now on
// they may start elsewhere, with an empty volume. What the volume holds on
// that node is set aside. If it had moved there, and its files from before are left, these
// are the volume again.
func (c *Controller) ReleaseVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) error {
	view := c.store.View()
	volume, err := idleVolumeOn(view, id, node)
	if err != nil {
		return fmt.Errorf("abandon volume %s: %w", view.VolumeName(id).Shown(), err)
	}
	if user := c.state.UserOf(view, volume); user != "" && !state.IsLost(view, volume.Node) {
		return fmt.Errorf("abandon volume %s: in use by %s on node %s; run `gitswarm stop %s` first, or keep the data with `gitswarm volume move %[1]s NODE`",
			view.VolumeName(id).Shown(), user, state.Hostname(view, volume.Node), stackOf(view, user))
	}
	// The remaining users are on a node that is down. If it returned before their replacements had a node, they
	// would continue, and all that they write would be set aside when they end.
	lost := c.state.MountedOn(c.store.View(), volume.Node, []swarm.VolumeID{id})
	if err := disruption.StopTasks(ctx, c.store, lost, "volume abandoned"); err != nil {
		return fmt.Errorf("abandon volume %s: %w", view.VolumeName(id).Shown(), err)
	}
	old, left := volume.Former(view.Volumes())
	if _, member := view.Node(old.Node); left && !member { // nothing can ever start on that copy
		if err := c.dropVolume(ctx, store.Command{By: by, DropVolumes: []swarm.KeptVolume{old}}); err != nil {
			return err
		}
		left = false
	}
	volume.Aside = true
	if !left {
		return c.dropVolume(ctx, store.Command{By: by, DropVolumes: []swarm.KeptVolume{volume}, Abandon: c.abandonment(view, volume)})
	}
	move := swarm.VolumeMove{Began: old.Move.Began, Problem: "abandoned on that node by " + operator(by) + ", so the old copy on this node is in use again"}
	return c.dropVolume(ctx, store.Command{By: by, MoveVolumes: &store.MoveVolumes{Node: old.Node, Volumes: []swarm.VolumeID{id}, Move: move, Return: true}})
}

// AbandonCopies lets slots that have no live data start empty, although other copies exist. Those are kept.
// No slots means all.
func (c *Controller) AbandonCopies(ctx context.Context, id swarm.VolumeID, slots swarm.SlotSet, by string) error {
	if err := c.state.Propose(ctx, store.Command{By: by, Abandon: []copies.Abandonment{{Volume: id, Slots: slots}}}); err != nil {
		return fmt.Errorf("abandon volume %s: %w", c.store.View().VolumeName(id).Shown(), err)
	}
	return nil
}

// abandonment returns the record that a user gives up a copy: that of its slots, or of the whole volume if
// no other node has it. Nothing needs one for a share, a preview's volume, or what a move has left.
func (c *Controller) abandonment(view *store.View, volume swarm.KeptVolume) []copies.Abandonment {
	owner, _ := view.Stack(view.VolumeOwner(volume.ID))
	if !volume.Current() || volume.Mount != nil || owner.Preview != nil || !c.store.Speaks(swarm.ChangeLevel) {
		return nil
	}
	switch others := slices.ContainsFunc(view.CopiesOf(volume.ID), func(v swarm.KeptVolume) bool { return v.Current() && v.Node != volume.Node }); {
	case !others:
		return []copies.Abandonment{{Volume: volume.ID}}
	case volume.Slots != "":
		return []copies.Abandonment{{Volume: volume.ID, Slots: volume.Slots}}
	}
	return nil
}

// dropVolume gives a volume up by a command. One on a node that has left the cluster is
// forgotten at once: nobody will say that it is removed.
func (c *Controller) dropVolume(ctx context.Context, drop store.Command) error {
	if err := c.state.Propose(ctx, drop); err != nil {
		return err
	}
	return c.forgetOnRemovedNodes(ctx, drop.By)
}

// forgetOnRemovedNodes forgets the dropped volumes of nodes that have left the cluster.
func (c *Controller) forgetOnRemovedNodes(ctx context.Context, by string) error {
	view := c.store.View()
	dropped := slices.DeleteFunc(view.DroppedVolumes(), func(v swarm.KeptVolume) bool {
		_, member := view.Node(v.Node)
		return member
	})
	if len(dropped) == 0 {
		return nil
	}
	return c.state.Propose(ctx, store.Command{By: by, DropVolumes: dropped})
}

// stackOf returns the current name of a task's stack. The task's ID keeps the name that it started with.
func stackOf(view *store.View, id swarm.TaskID) swarm.StackName {
	task, _ := view.Task(id)
	return task.Service.Stack()
}

// RemoveVolume removes a volume that nothing refers to, and its node sets the data aside. What a move
// left on a node is removed for good, with the volume or by itself.
func (c *Controller) RemoveVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) error {
	return c.Remove(ctx, id, node, false, by)
}

// PurgeVolume is like RemoveVolume, but deletes the data and its standby copy at once.
func (c *Controller) PurgeVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) error {
	return c.Remove(ctx, id, node, true, by)
}

// Remove is PurgeVolume if purge is set, and otherwise RemoveVolume.
func (c *Controller) Remove(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, purge bool, by string) error {
	view := c.store.View()
	volume, err := idleVolumeOn(view, id, node)
	if err == nil {
		err = c.checkUnused(ctx, view, volume, node != "")
	}
	if err == nil && purge && volume.Current() && volume.Standby.Node != "" {
		err = c.removeStandby(ctx, volume, by)
	}
	if err != nil {
		return fmt.Errorf("remove volume %s: %w", view.VolumeName(id).Shown(), err)
	}
	volume.Aside = !purge && !volume.Moved()
	drop := []swarm.KeptVolume{volume}
	if volume.Current() && (purge || !state.IsLost(view, volume.Node)) { // otherwise an old copy may be the only data left
		drop = append(drop, formerCopies(view.CopiesOf(id), volume.Node)...)
	}
	return c.dropVolume(ctx, store.Command{By: by, DropVolumes: drop, Abandon: c.abandonment(view, volume)})
}

// formerCopies returns the copies that a volume left behind on its way to a node. They must not
// outlive it: they would never expire, and would pass for old copies of the next volume of that name.
func formerCopies(copies []swarm.KeptVolume, node swarm.NodeID) (former []swarm.KeptVolume) {
	for _, old := range copies {
		if old.Moved() && old.Dropped.IsZero() && old.Move.To == node {
			rest := slices.DeleteFunc(slices.Clone(copies), func(v swarm.KeptVolume) bool { return v.Node == old.Node })
			old.Aside = false
			former = append(append(former, old), formerCopies(rest, old.Node)...)
		}
	}
	return former
}

// checkUnused returns an error if anything refers to a copy of a volume. If the user has selected
// the copy, it may also be that of a replica which no longer exists.
func (c *Controller) checkUnused(ctx context.Context, view *store.View, volume swarm.KeptVolume, selected bool) error {
	references := c.state.References(ctx, view).ToCopy(volume)
	if len(references) == 0 || selected && references[0].Kind != ownership.Container && c.leftByScaleDown(view, volume) {
		return nil
	}
	if user := references[0]; selected && user.Kind == ownership.Container && isOfLaterReplica(view, volume) {
		return fmt.Errorf("in use by %s; scale that replica away, or run `gitswarm stop %s --wait` first", user.Task, user.Stack)
	}
	return references[0].Err()
}

// checkNotHeld returns an error if an operation holds a copy of a volume.
func checkNotHeld(view *store.View, volume swarm.KeptVolume) error {
	return view.HoldOn(volume).Err(view.VolumeName(volume.ID).Shown(), func(id swarm.NodeID) string { return state.Hostname(view, id) })
}

// isOfLaterReplica reports whether a volume is a current copy other than the first replica's. Without
// recorded slots, the first replica has the oldest.
func isOfLaterReplica(view *store.View, volume swarm.KeptVolume) bool {
	kept, _ := placement.VolumesNamed(view, volume.ID)
	precedes := func(v swarm.KeptVolume) bool {
		if volume.Slots == "" {
			return v.Created.Before(volume.Created)
		}
		return v.Node != volume.Node && !volume.Slots.Has(1)
	}
	return volume.Current() && slices.ContainsFunc(kept, precedes)
}

// leftByScaleDown reports whether a volume belongs to a replica that no longer exists. The copy of
// the first replica never does.
func (c *Controller) leftByScaleDown(view *store.View, volume swarm.KeptVolume) bool {
	wants := func(task swarm.Task) bool {
		// A task that has ended by itself keeps its desired state, even after its successor was stopped.
		follows := func(t swarm.Task) bool {
			return t.Run == nil && t.Replica() == task.Replica() && t.Created.After(task.Created)
		}
		past := !task.Status.State.Live() && slices.ContainsFunc(view.Tasks(task.Service.Stack()), follows)
		return task.Run == nil && task.Desired <= swarm.DesiredRun && !past && slices.Contains(c.state.MountedBy(view, task), volume.ID)
	}
	waits := func(task swarm.Task) bool {
		return task.Node == "" && task.Status.State.Live() && volume.Slots.Has(task.Slot) && wants(task)
	}
	return isOfLaterReplica(view, volume) && !slices.ContainsFunc(view.TasksOn(volume.Node), wants) &&
		!slices.ContainsFunc(view.Tasks(view.VolumeOwner(volume.ID)), waits)
}

// idleVolumeOn is volumeOn for a volume that no operation may hold.
func idleVolumeOn(view *store.View, id swarm.VolumeID, node swarm.NodeID) (swarm.KeptVolume, error) {
	volume, err := volumeOn(view, id, node)
	if err != nil {
		return volume, err
	}
	return volume, checkNotHeld(view, volume)
}

// volumeOn finds a volume; the node may be left out where only one has it.
func volumeOn(view *store.View, id swarm.VolumeID, node swarm.NodeID) (swarm.KeptVolume, error) {
	var found []swarm.KeptVolume
	for _, volume := range view.Volumes() {
		if volume.ID == id && (node == "" || volume.Node == node) {
			found = append(found, volume)
		}
	}
	switch len(found) {
	case 0:
		return swarm.KeptVolume{}, fmt.Errorf("volume not found; see `gitswarm volume ls`")
	case 1:
		if !found[0].Dropped.IsZero() {
			return found[0], fmt.Errorf("the volume is being removed: node %s has not deleted it yet", state.Hostname(view, found[0].Node))
		}
		return found[0], nil
	}
	return swarm.KeptVolume{}, fmt.Errorf("%d nodes have a volume with this name; select one with --node", len(found))
}
