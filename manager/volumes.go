package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ReleaseVolume unpins the slots that a volume keeps on its node: from now on
// they may start elsewhere, with an empty volume. What the volume holds on
// that node is set aside. If it had moved there, and its files from before are left, these
// are the volume again.
func (m *Manager) ReleaseVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) error {
	view := m.store.View()
	volume, err := volumeOn(view, id, node)
	if err != nil {
		return fmt.Errorf("release volume %s: %w", id.Shown(), err)
	}
	if user := m.userOf(view, volume); user != "" && !isLost(view, volume.Node) {
		return fmt.Errorf("release volume %s: in use by %s on node %s; scale the service down first, or keep the data with `gitswarm volume move %[1]s NODE`", id.Shown(), user, hostname(view, volume.Node))
	}
	if isRestoring(view, id) {
		return fmt.Errorf("release volume %s: it is being restored; to cancel that, run `gitswarm volume restore %[1]s --cancel`", id.Shown())
	}
	old, left := volume.Former(view.Volumes())
	volume.Aside = true
	if !left {
		return m.dropVolume(ctx, volume, store.Command{By: by, DropVolumes: []swarm.KeptVolume{volume}})
	}
	move := swarm.VolumeMove{Began: old.Move.Began, Problem: "released on that node by " + operator(by) + ", so the old copy on this node is in use again"}
	return m.dropVolume(ctx, volume, store.Command{By: by, MoveVolumes: &store.MoveVolumes{Node: old.Node, Volumes: []swarm.VolumeID{id}, Move: move, Return: true}})
}

// isRestoring reports whether a restore of the volume is in progress. Drills do not count.
func isRestoring(view *store.View, id swarm.VolumeID) bool {
	return slices.ContainsFunc(view.Restores(), func(r swarm.Restore) bool { return r.Volume == id && !r.Phase.Ended() && !r.Staging.Drill })
}

// dropVolume gives a volume up by a command. One on a node that has left the cluster is
// forgotten at once: nobody will say that it is removed.
func (m *Manager) dropVolume(ctx context.Context, volume swarm.KeptVolume, drop store.Command) error {
	if err := m.propose(ctx, drop); err != nil {
		return err
	}
	return m.forgetOnRemovedNode(ctx, volume, drop.By)
}

// forgetOnRemovedNode forgets a volume that was given up, if its node has left the cluster.
func (m *Manager) forgetOnRemovedNode(ctx context.Context, volume swarm.KeptVolume, by string) error {
	view := m.store.View()
	if _, known := view.Node(volume.Node); known {
		return nil
	}
	_, dropped := placement.VolumesNamed(view, volume.ID)
	dropped = slices.DeleteFunc(dropped, func(v swarm.KeptVolume) bool { return v.Node != volume.Node })
	if len(dropped) == 0 {
		return nil
	}
	return m.propose(ctx, store.Command{By: by, DropVolumes: dropped})
}

// isLost reports whether a node is down or has left the cluster: what runs there
// by the last word of it serves nobody.
func isLost(view *store.View, id swarm.NodeID) bool {
	node, known := view.Node(id)
	return !known || node.State == swarm.NodeDown
}

// hostname is what people call a node.
func hostname(view *store.View, id swarm.NodeID) string {
	if node, known := view.Node(id); known && node.Description.Hostname != "" {
		return node.Description.Hostname
	}
	return string(id)
}

// RemoveVolume removes a volume that no compose file names any more, or what stayed on a
// node when it moved to another, before its time.
func (m *Manager) RemoveVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) error {
	view := m.store.View()
	volume, err := volumeOn(view, id, node)
	if err != nil {
		return fmt.Errorf("remove volume %s: %w", id.Shown(), err)
	}
	if user := m.userOf(view, volume); user != "" {
		return fmt.Errorf("remove volume %s: in use by %s; remove it from the stack first", id.Shown(), user)
	}
	if volume.Asked {
		err = m.uncalled(ctx, view, id)
	} else {
		err = m.unnamed(ctx, view, id)
	}
	if err != nil && node != "" && m.leftByScaleDown(view, volume) {
		err, volume.Aside = nil, true
	}
	if err != nil && !volume.Moved() {
		return fmt.Errorf("remove volume %s: %w", id.Shown(), err)
	}
	return m.dropVolume(ctx, volume, store.Command{By: by, DropVolumes: []swarm.KeptVolume{volume}})
}

// leftByScaleDown reports whether a volume belongs to a replica that no longer exists. The oldest
// volume of a name never does, because the first replica returns to it.
func (s *clusterState) leftByScaleDown(view *store.View, volume swarm.KeptVolume) bool {
	kept, _ := placement.VolumesNamed(view, volume.ID)
	older := func(v swarm.KeptVolume) bool { return v.Created.Before(volume.Created) }
	wants := func(task swarm.Task) bool {
		return task.Run == nil && task.Desired <= swarm.DesiredRun && slices.Contains(s.mountedBy(view, task), volume.ID)
	}
	return volume.Current() && slices.ContainsFunc(kept, older) && !slices.ContainsFunc(view.TasksOn(volume.Node), wants)
}

var errFailingOver = errors.New("the volume is failing over")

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
			return found[0], fmt.Errorf("the volume is being removed: node %s has not deleted it yet", hostname(view, found[0].Node))
		}
		if found[0].Moving() {
			return found[0], fmt.Errorf("the volume is moving to node %s; to cancel, run `gitswarm volume move %s --cancel`", hostname(view, found[0].Move.To), id.Shown())
		}
		if found[0].FailingOver() {
			return found[0], fmt.Errorf("%w to node %s; `gitswarm volume ls` shows when that has finished", errFailingOver, hostname(view, found[0].Standby.Node))
		}
		return found[0], nil
	}
	return swarm.KeptVolume{}, fmt.Errorf("%d nodes have a volume with this name; select one with --node", len(found))
}

// uncalled refuses a volume that stacks call external.
func (s *clusterState) uncalled(ctx context.Context, view *store.View, id swarm.VolumeID) error {
	stacks, err := s.referencingStacks(ctx, view, id)
	if err == nil && len(stacks) > 0 {
		err = fmt.Errorf("the Compose files of %s reference it, in the current revision or the rollback target; remove it there first", strings.Join(stacks, ", "))
	}
	return err
}

// unnamed refuses a volume that its stack has, whether a task runs or not.
func (s *clusterState) unnamed(ctx context.Context, view *store.View, id swarm.VolumeID) error {
	name := swarm.ServiceID(id).Stack()
	record, found := view.Stack(name)
	if !found {
		return nil
	}
	for _, content := range []swarm.Digest{record.Accepted.Content, record.Healthy.Content} {
		stack, err := s.content(ctx, content)
		if err != nil {
			return err
		}
		if stack != nil && slices.ContainsFunc(stack.Volumes, func(v swarm.Volume) bool { return swarm.NewVolumeID(name, v.Name) == id }) {
			return fmt.Errorf("the Compose file of stack %s references it, in the current revision or the rollback target; remove it there first", name)
		}
	}
	return nil
}

// userOf names a live task that mounts the volume, or "".
func (s *clusterState) userOf(view *store.View, volume swarm.KeptVolume) swarm.TaskID {
	if users := s.mountedOn(view, volume.Node, []swarm.VolumeID{volume.ID}); len(users) > 0 {
		return users[0].ID
	}
	return ""
}
