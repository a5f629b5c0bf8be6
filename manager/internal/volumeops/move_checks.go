package volumeops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/errtext"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/manager/volumes"
	"github.com/gitswarm/gitswarm/swarm"
)

// checkMove runs the checks of a move that need no request to a node. It returns the move and the tasks
// that it stops.
func (c *Controller) checkMove(ctx context.Context, view *store.View, volume swarm.KeptVolume, slot int, to swarm.NodeID) (move volumes.Move, users []swarm.Task, err error) {
	move.Node, move.To, move.Synced = volume.Node, to, c.CanSync(view, volume.Node, to)
	if slot != 0 && !volume.Slots.Has(slot) {
		return move, nil, fmt.Errorf("the copy on %s has no data of replica %d; see `gitswarm volume ls`", state.Hostname(view, volume.Node), slot)
	}
	if err := cmp.Or(checkMoveNodes(view, volume.Node, to), c.checkLeftWorkTree(ctx, view, volume.ID)); err != nil {
		return move, nil, err
	}
	if move.Volumes, _, err = c.volumeGroup(ctx, view, volume.Node, volume.ID); err != nil {
		return move, nil, err
	}
	if move.Slots, err = c.splitSlots(ctx, view, volume.Node, move.Volumes, slot); err != nil {
		return move, nil, err
	}
	if move.Slots != "" && !move.Synced {
		return move, nil, errCannotSplit
	}
	if users, err = c.checkMovable(ctx, view, move); err != nil {
		return move, nil, err
	}
	// A drain does not make this check: its node takes no new task, so the rollout would wait for the move.
	for _, task := range users {
		if record, _ := view.Stack(task.Service.Stack()); placement.IsRolling(record) {
			return move, nil, fmt.Errorf("a rollout of stack %[1]s is in progress; wait for it with `gitswarm status %[1]s --wait`", record.Name)
		}
	}
	return move, users, c.checkDestination(ctx, view, users, move.Volumes, to, move.Synced)
}

// checkLeftWorkTree refuses to move a volume of a stack that still runs a working tree. After a switch to git
// was rolled back, its services use volumes that their definitions do not name.
func (c *Controller) checkLeftWorkTree(ctx context.Context, view *store.View, id swarm.VolumeID) error {
	record, _ := view.Stack(view.VolumeOwner(id))
	healthy, err := c.state.Content(ctx, record.Healthy.Content)
	if healthy.MountsWorkTree() {
		return fmt.Errorf("stack %s still runs the working tree of `gitswarm up`; deploy it from git first", record.Name)
	}
	return err
}

// checkDestination returns an error if a node cannot take the volumes or run the tasks. A synced move
// may go to a node with an old copy of a volume, because it sets that aside.
func (c *Controller) checkDestination(ctx context.Context, view *store.View, tasks []swarm.Task, group []swarm.VolumeID, to swarm.NodeID, synced bool) error {
	for _, id := range group {
		if err := checkNameFree(view, id, to); err != nil && (!synced || !hasOldCopy(view, id, to)) {
			return err
		}
		if err := c.checkNoPeer(ctx, view, tasks, id, to); err != nil {
			return err
		}
	}
	return c.checkRunnable(ctx, view, tasks, group, to)
}

// checkNoPeer returns an error if another replica needs a node for its own implicit volume.
func (c *Controller) checkNoPeer(ctx context.Context, view *store.View, tasks []swarm.Task, id swarm.VolumeID, to swarm.NodeID) error {
	for _, task := range tasks {
		service, _ := c.serviceAfterMove(ctx, view, task)
		record, _ := view.Stack(task.Service.Stack())
		wanted, scaledAway := singlewriter.Peers(id, record, service, view.VolumesOwnedBy(record.Name))
		for _, peer := range slices.Concat(wanted, scaledAway) {
			if peer.Node == to {
				return fmt.Errorf("node %s has volume %s of another replica, and can run only one of them; choose a node without one, see `gitswarm volume ls`",
					state.Hostname(view, to), view.VolumeName(peer.ID).Shown())
			}
		}
	}
	return nil
}

func (c *Controller) checkRunnable(ctx context.Context, view *store.View, tasks []swarm.Task, group []swarm.VolumeID, to swarm.NodeID) error {
	reason, err := c.state.Placer.Unsuited(view, tasks, group, to, c.state.Viewer(ctx, view))
	if reason != "" {
		return fmt.Errorf("node %s cannot run %s", state.Hostname(view, to), reason)
	}
	return err
}

// hasOldCopy reports whether a node has a copy of a volume that was released or moved away.
func hasOldCopy(view *store.View, id swarm.VolumeID, node swarm.NodeID) bool {
	_, old := placement.VolumesNamed(view, id)
	return slices.ContainsFunc(old, func(v swarm.KeptVolume) bool { return v.Node == node })
}

// findMovable returns the volume to move. It returns an error for a volume that is not stored on a
// node, since that needs no move.
func (c *Controller) findMovable(ctx context.Context, view *store.View, id swarm.VolumeID, from swarm.NodeID) (swarm.KeptVolume, error) {
	kept, _ := placement.VolumesNamed(view, id)
	kept = slices.DeleteFunc(kept, func(v swarm.KeptVolume) bool { return from != "" && v.Node != from })
	external, _ := OperatorVolume(view, id)
	switch {
	case external.Mount != nil:
		return external, fmt.Errorf("the volume is %s, which is not tied to a node: its services can run anywhere, so there is nothing to move", external.Mount.Source)
	case len(kept) > 1:
		return swarm.KeptVolume{}, fmt.Errorf("%d nodes have a volume with this name; select one with --from", len(kept))
	case len(kept) == 1:
		return kept[0], checkIdle(view, kept[0])
	}
	record, _ := view.Stack(view.VolumeOwner(id))
	stack, err := c.state.Content(ctx, record.Accepted.Content)
	if err != nil {
		return swarm.KeptVolume{}, err
	}
	if stack != nil {
		for _, service := range stack.Services {
			for _, mount := range service.Task.Mounts {
				if mount.Kind != swarm.MountVolume && mount.Volume == swarm.ServiceID(id).Name() {
					return swarm.KeptVolume{}, fmt.Errorf("the volume's driver_opts refer to %s, which is not tied to a node: service %s can run anywhere, so there is nothing to move", mount.Source, service.Name)
				}
			}
		}
	}
	return swarm.KeptVolume{}, errors.New("volume not found; see `gitswarm volume ls`")
}

// checkIdle returns an error if an operation holds the volume, or if its directory does not hold the
// expected data.
func checkIdle(view *store.View, volume swarm.KeptVolume) error {
	if volume.Fault != "" {
		return fmt.Errorf("volume %s on %s %s; run `gitswarm status` to see how to repair it", view.VolumeName(volume.ID).Shown(), state.Hostname(view, volume.Node), volume.Fault.Describe())
	}
	return checkNotHeld(view, volume)
}

// checkMoveNodes returns an error if the source or destination node cannot take part in a move.
func checkMoveNodes(view *store.View, from, to swarm.NodeID) error {
	name := state.Hostname(view, to)
	if from == to {
		return fmt.Errorf("the volume is already on node %s", name)
	}
	if node, _ := view.Node(to); !placement.TakesTasks(node) {
		reason := string(node.State)
		if node.State == swarm.NodeReady {
			reason = fmt.Sprintf("%s; run `gitswarm node activate %s`", node.Availability, name)
		}
		return fmt.Errorf("node %s does not accept replicas: it is %s", name, reason)
	}
	for _, id := range []swarm.NodeID{from, to} {
		node, _ := view.Node(id)
		switch {
		case node.State != swarm.NodeReady:
			return fmt.Errorf("node %s, which holds the volume, is %s; start it, or run `gitswarm status` to see how to fail over or restore the volume", state.Hostname(view, id), node.State)
		case node.Description.Level < store.MoveLevel:
			return fmt.Errorf("node %s runs an older build that cannot move volumes; run `gitswarm cluster upgrade`", state.Hostname(view, id))
		}
	}
	return nil
}

// checkNameFree returns an error if node already has a volume with this ID or is about to receive
// one.
func checkNameFree(view *store.View, id swarm.VolumeID, node swarm.NodeID) error {
	for _, volume := range view.CopiesOf(id) {
		switch hold := view.HoldOn(volume); {
		case hold.Relocates() && hold.To == node:
			return fmt.Errorf("volume %s on node %s is already moving to node %s; a node can hold only one volume with that name", view.VolumeName(id).Shown(), state.Hostname(view, volume.Node), state.Hostname(view, node))
		case volume.Node != node:
		case !volume.Dropped.IsZero():
			err := fmt.Errorf("node %s is %s %s; try again in a moment", state.Hostname(view, node), errtext.StaleCopy, view.VolumeName(id).Shown())
			failed := failure.Of(err, http.StatusConflict)
			failed.Code = control.CodeStaleCopy
			return failed
		case volume.Moved():
			return fmt.Errorf("node %[1]s still has the old copy of %[2]s from an earlier move; delete it with `gitswarm volume rm %[2]s --node %[1]s`", state.Hostname(view, node), view.VolumeName(id).Shown())
		default:
			return fmt.Errorf("node %s already has its own volume %s; choose a node without one, see `gitswarm volume ls`", state.Hostname(view, node), view.VolumeName(id).Shown())
		}
	}
	return nil
}

// checkMovable returns the tasks that a move stops, or an error if it would disturb something else that
// is in progress, or cost a quorum group several members.
func (c *Controller) checkMovable(ctx context.Context, view *store.View, move volumes.Move) ([]swarm.Task, error) {
	for _, volume := range view.VolumesOn(move.Node) {
		if err := checkIdle(view, volume); err != nil && slices.Contains(move.Volumes, volume.ID) {
			return nil, err
		}
	}
	users := move.Affected(c.state.MountedOn(view, move.Node, move.Volumes))
	for _, task := range users {
		if _, replica := c.serviceAfterMove(ctx, view, task); task.Job || !replica {
			return nil, fmt.Errorf("task %s is using the volume, and a move would interrupt it; wait until it finishes", task.ID)
		}
	}
	return users, c.checkOneMember(ctx, view, users)
}

// serviceAfterMove returns the definition with which a task starts again. If its own was superseded or
// renamed, that is the healthy one, provided that this changes neither its image nor its volumes.
func (c *Controller) serviceAfterMove(ctx context.Context, view *store.View, task swarm.Task) (swarm.Service, bool) {
	if service, found := c.state.ServiceOfTask(view, task); found || task.Run != nil {
		return service, found
	}
	record, _ := view.Stack(task.Service.Stack())
	healthy, contentErr := c.state.Content(ctx, record.Healthy.Content)
	spec, specErr := c.state.SpecOf(ctx, task)
	service, found := healthy.Service(task.Service.Name())
	if contentErr != nil || specErr != nil || !found {
		return service, false
	}
	sameImage := spec.Image == service.Task.Image && spec.Manifest == service.Task.Manifest
	return service, sameImage && slices.Equal(c.state.MountedBy(view, task), ownership.Mounted(record.Name, service.Replica(task.Slot).Task))
}

// measureTimeout limits how long nodes may take to measure volume sizes.
const measureTimeout = 2 * time.Minute

// checkFreeSpace returns the total size of the volumes in bytes, or an error if the destination
// does not have enough free space for them.
func (c *Controller) checkFreeSpace(ctx context.Context, view *store.View, ids []swarm.VolumeID, from, to swarm.NodeID) (int64, error) {
	ctx, stop := context.WithTimeout(ctx, measureTimeout)
	defer stop()
	total := int64(0)
	for _, id := range ids {
		size, _, err := c.agents.Volumes.MeasureVolume(ctx, from, id)
		if err != nil {
			return 0, err
		}
		total += size
	}
	existing, free, err := c.agents.Volumes.MeasureVolume(ctx, to, ids[0])
	if err != nil {
		return 0, err
	}
	if existing > 0 && !hasOldCopy(view, ids[0], to) {
		return 0, fmt.Errorf("node %[1]s has files for volume %[2]s that the cluster has no record of; inspect them under volumes in its data directory, and delete them with `gitswarm volume rm %[2]s --node %[1]s`", state.Hostname(view, to), ids[0].Shown())
	}
	if c.agents.Sync != nil {
		copies, _ := c.agents.Sync.InspectStandby(ctx, to, ids) // an older node has none
		for _, standby := range copies {
			if !standby.Promoted {
				free += standby.Size
			}
		}
	}
	if need := total + total/20; free < need { // 5% headroom for directories and other writes on the node
		return 0, fmt.Errorf("node %s has %s free, but %s is needed; `gitswarm volume prune --purge` lists what can be deleted", state.Hostname(view, to), bytesize.Text(free), bytesize.Text(need))
	}
	return total, nil
}
