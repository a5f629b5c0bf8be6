package volumeops

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/manager/internal/disruption"
	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// MoveSlot is like MoveVolume for the data of one replica. If other replicas have their own data in the same
// copy, it is split: they stay, and the replica gets a copy of its own on the other node.
func (c *Controller) MoveSlot(ctx context.Context, id swarm.VolumeID, slot int, from, to swarm.NodeID, by string) ([]swarm.VolumeID, error) {
	moved, err := c.beginMove(ctx, id, slot, from, to, by)
	if err != nil {
		return nil, fmt.Errorf("move volume %s: %w", c.store.View().VolumeName(id).Shown(), err)
	}
	return moved, nil
}

// splitSlots returns VolumeMove.Slots for moving a slot's data off a node. It is empty if no other slot
// has data in the group's copies, or if slot is 0.
func (c *Controller) splitSlots(ctx context.Context, view *store.View, node swarm.NodeID, group []swarm.VolumeID, slot int) (swarm.SlotSet, error) {
	own := swarm.NewSlotSet(slot)
	others := func(v swarm.KeptVolume) bool { return slices.Contains(group, v.ID) && v.Slots.Without(own) != "" }
	if slot == 0 || !slices.ContainsFunc(view.VolumesOn(node), others) {
		return "", nil
	}
	for _, id := range group {
		stackView, _, err := c.state.ViewStack(ctx, view, view.VolumeOwner(id))
		if err != nil {
			return "", err
		}
		foreign := func(t swarm.Task) bool { return t.Service.Stack() != stackView.Record.Name }
		if !placement.BelongsToSlots(stackView, id) || slices.ContainsFunc(c.state.MountedOn(view, node, []swarm.VolumeID{id}), foreign) {
			return "", fmt.Errorf("other replicas or services use the same files in %[1]s, so one replica cannot take them along; move them all with `gitswarm volume move %[1]s NODE --from %[2]s`",
				view.VolumeName(id).Shown(), state.Hostname(view, node))
		}
	}
	return own, nil
}

var errCannotSplit = errors.New("other replicas use the same copy, and a node runs an older build that cannot split it; run `gitswarm cluster upgrade`")

// checkOneMember returns an error if the tasks, which a move stops together, include several serving
// members of a quorum group.
func (c *Controller) checkOneMember(ctx context.Context, view *store.View, tasks []swarm.Task) error {
	for i, task := range tasks {
		stack, err := disruption.Load(ctx, view, c.state.Content, task.Service.Stack())
		if err != nil {
			return err
		}
		group, _ := stack.GroupOf(task.Replica())
		serves := func(t swarm.Task) bool {
			return slices.Contains(group.Members, t.Replica()) && quorum.Serves(t, disruption.Up(view))
		}
		at := slices.IndexFunc(tasks[:i], func(t swarm.Task) bool { return serves(t) && t.Slot != task.Slot })
		if at >= 0 && serves(task) {
			name := func(t swarm.Task) string { return swarm.SlotName(t.Service.Name(), t.Slot) }
			return fmt.Errorf("%s and %s, members of quorum group %s, share this copy and would stop together; move one at a time with `gitswarm volume move %s/%[2]s NODE`",
				name(tasks[at]), name(task), group.Name, task.Service.Stack())
		}
	}
	return nil
}
