package volumeops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/internal/revive"
	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/manager/volumes"
	"github.com/gitswarm/gitswarm/swarm"
)

// VolumeAgents is implemented by agents that can copy volumes between nodes.
type VolumeAgents interface {
	volumes.Agents
	MeasureVolume(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID) (size, free int64, err error)
	Pull(ctx context.Context, node swarm.NodeID, request swarm.PullRequest) error
}

// ErrNoMoves means that Agents.Volumes is nil.
var ErrNoMoves = errors.New("this manager is not configured to copy volumes between nodes")

// RunMoves runs the volume migration controller for one leader term.
func (c *Controller) RunMoves(ctx context.Context) error {
	mover := volumes.New(volumes.Config{
		Store: c.store, Agents: c.agents.Volumes, Users: c.state.MountedOn, Log: c.log, Prepare: c.prepareMove, Arriving: c.arriving,
		Contents: c.state.Content,
	})
	return controller.Run(ctx, c.log, controller.Wrap("volume-mover", mover.Run), c.lateDrainMoves())
}

// MoveVolume starts migrating a volume to another node. If a service mounts the volume together
// with other volumes on the same node, those move too. MoveVolume returns all volumes that will
// move. All checks run before any task is stopped.
func (c *Controller) MoveVolume(ctx context.Context, id swarm.VolumeID, from, to swarm.NodeID, by string) ([]swarm.VolumeID, error) {
	return c.MoveSlot(ctx, id, 0, from, to, by)
}

// beginMove runs the pre-flight checks for a volume move and proposes it. Slot 0 moves the whole copy.
func (c *Controller) beginMove(ctx context.Context, id swarm.VolumeID, slot int, from, to swarm.NodeID, by string) ([]swarm.VolumeID, error) {
	if c.agents.Volumes == nil {
		return nil, ErrNoMoves
	}
	view := c.store.View()
	volume, err := c.findMovable(ctx, view, id, from)
	if err != nil {
		return nil, err
	}
	move, users, err := c.checkMove(ctx, view, volume, slot, to)
	if err != nil {
		return nil, err
	}
	move.Size, err = c.checkFreeSpace(ctx, view, move.Volumes, volume.Node, to)
	if err == nil {
		err = c.pullImages(ctx, view, users, to)
	}
	if err != nil {
		return nil, err
	}
	move.Began, move.Precopy = c.moveClock.next(c.store.Now()), move.Synced
	return move.Volumes, c.state.Propose(ctx, store.Command{By: by, MoveVolumes: &store.MoveVolumes{Node: move.Node, Volumes: move.Volumes, Move: move.VolumeMove}})
}

// moveClock gives each move its own start time, which identifies it. Two moves with the same time would
// run as one, and stop their services together.
type moveClock struct {
	mu   sync.Mutex
	last time.Time
}

func (c *moveClock) next(now time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !now.After(c.last) {
		now = c.last.Add(time.Nanosecond)
	}
	c.last = now
	return now
}

// CanSync reports whether the nodes can copy volumes to each other while services run.
func (c *Controller) CanSync(view *store.View, nodes ...swarm.NodeID) bool {
	return c.agents.Sync != nil && c.agents.Volumes != nil && c.store.Speaks(swarm.RecoveryLevel) && !slices.ContainsFunc(nodes, func(id swarm.NodeID) bool {
		node, _ := view.Node(id)
		return node.Description.Level < swarm.RecoveryLevel
	})
}

// prepareMove pulls the images of a move in progress, and checks that its services can still run on
// the destination. Rollouts may change them while the volumes are copied.
func (c *Controller) prepareMove(ctx context.Context, move volumes.Move) error {
	view := c.store.View()
	group, _, err := c.volumeGroup(ctx, view, move.Node, move.Volumes[0])
	if err != nil {
		return err
	}
	if slices.ContainsFunc(group, func(id swarm.VolumeID) bool { return !slices.Contains(move.Volumes, id) }) {
		return errors.New("its services have started to use another volume; start the move again")
	}
	users := move.Affected(c.state.MountedOn(view, move.Node, move.Volumes))
	slices.SortStableFunc(users, func(a, b swarm.Task) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Slot, b.Slot))
	})
	users = slices.CompactFunc(slices.DeleteFunc(users, func(t swarm.Task) bool { return t.Job }), func(a, b swarm.Task) bool { return a.Replica() == b.Replica() })
	if err := c.checkRunnable(ctx, view, users, move.Volumes, move.To); err != nil {
		return err
	}
	if err := c.pullImages(ctx, view, users, move.To); err != nil {
		return err
	}
	return c.displaceStandby(ctx, move)
}

// displaceStandby gives up the standby copies that other replicas' volumes of the same names have on a move's
// destination. That node has room for one copy of a name, and sets the present one aside when the move's first sync begins.
func (c *Controller) displaceStandby(ctx context.Context, move volumes.Move) error {
	view := c.store.View()
	for _, id := range move.Volumes {
		standby := copies.Of(id, view.DataState(id)).OfKind(copies.Standby)
		for _, v := range view.CopiesOf(id) {
			if !move.Synced || !v.Current() || v.Node == move.Node || v.Standby.Node != move.To {
				continue
			}
			if state.IsLost(view, v.Node) && slices.ContainsFunc(standby, func(c copies.Copy) bool { return c.Record.Node == v.Node }) {
				return fmt.Errorf("node %s has the standby copy of other data of volume %s, which is lost; see `gitswarm status`",
					state.Hostname(view, move.To), view.VolumeName(id).Shown())
			}
			update := store.UpdateStandby{Node: v.Node, Volumes: []swarm.VolumeID{id}, Copies: []swarm.StandbyCopy{{Policy: v.Standby.Policy}}}
			if err := c.state.Propose(ctx, store.Command{UpdateStandby: &update}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *Controller) arriving(ctx context.Context, move volumes.Move) {
	c.reviveOnSwitchover(ctx, move)
	if move.Slots != "" {
		c.forgetPromotedStandby(ctx, move)
	}
}

// forgetPromotedStandby records that a split has turned the standby copy of the volumes that stay into the
// volumes of the replicas that move.
func (c *Controller) forgetPromotedStandby(ctx context.Context, move volumes.Move) {
	update := store.UpdateStandby{Node: move.Node}
	for _, id := range move.Volumes {
		if volume, _ := volumeOn(c.store.View(), id, move.Node); volume.Standby.Node == move.To {
			update.Volumes, update.Copies = append(update.Volumes, id), append(update.Copies, swarm.StandbyCopy{Policy: volume.Standby.Policy})
		}
	}
	if len(update.Volumes) == 0 {
		return
	}
	if err := c.state.Propose(ctx, store.Command{UpdateStandby: &update}); err != nil {
		c.log.Warn("failed to record that a split has used the standby copy", "volume", move.Volumes[0], "err", err)
	}
}

// reviveOnSwitchover lets services that gave up start again if their volumes move to the standby
// node, as they would after a failover.
func (c *Controller) reviveOnSwitchover(ctx context.Context, move volumes.Move) {
	view := c.store.View()
	if volume, _ := volumeOn(view, move.Volumes[0], move.Node); volume.Standby.Node != move.To {
		return
	}
	_, services, _ := c.volumeGroup(ctx, view, move.Node, move.Volumes[0])
	for _, task := range firstReplicas(services) {
		record, _ := view.Stack(task.Service.Stack())
		decision := swarm.Decision{Stack: record.Name, Version: record.Version, Desire: revive.Desires(view.Tasks(record.Name), task.Service, "volume moves")}
		if len(decision.Desire) == 0 {
			continue
		}
		if err := c.state.Propose(ctx, store.Command{Decide: &store.Decide{Decision: decision}}); err != nil {
			c.log.Warn("failed to restart a service after a switchover", "service", task.Service, "err", err)
		}
	}
}

// pullImages pre-pulls the tasks' images on the destination node, so that the pull does not add to
// the downtime.
func (c *Controller) pullImages(ctx context.Context, view *store.View, tasks []swarm.Task, to swarm.NodeID) error {
	for _, task := range tasks {
		service, found := c.serviceAfterMove(ctx, view, task)
		if !found {
			continue
		}
		if err := c.PullImage(ctx, to, service); err != nil {
			return fmt.Errorf("pull image for %s: %w", task.Service, err)
		}
	}
	return nil
}

// PullImage pulls a service's image on a node. Without Agents.Volumes, it returns ErrNoMoves.
func (c *Controller) PullImage(ctx context.Context, node swarm.NodeID, service swarm.Service) error {
	if c.agents.Volumes == nil {
		return ErrNoMoves
	}
	access, err := c.registryAccess(ctx, swarm.RegistryOf(service.Task.Image))
	if err != nil {
		return err
	}
	return c.agents.Volumes.Pull(ctx, node, swarm.PullRequest{Image: service.Task.Image, Manifest: service.Task.Manifest, Access: access})
}

// StopMove cancels a volume move. The volume's services run on its current node.
func (c *Controller) StopMove(ctx context.Context, id swarm.VolumeID, by string) error {
	return c.StopMoveFrom(ctx, id, "", by)
}

// StopMoveFrom is like StopMove for the copy on one node. If the node is empty, any copy will do.
func (c *Controller) StopMoveFrom(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) error {
	for _, move := range volumes.Underway(c.store.View().MovingVolumes()) {
		if slices.Contains(move.Volumes, id) && (node == "" || node == move.Node) {
			return c.cancelMove(ctx, move, by)
		}
	}
	return fmt.Errorf("cancel move of volume %s: no move is in progress; run `gitswarm volume ls` to see where the volume is", c.store.View().VolumeName(id).Shown())
}

func (c *Controller) cancelMove(ctx context.Context, move volumes.Move, by string) error {
	move.Ended, move.Problem = c.store.Now(), "canceled by "+operator(by)
	return c.state.Propose(ctx, store.Command{By: by, MoveVolumes: &store.MoveVolumes{Node: move.Node, Volumes: move.Volumes, Move: move.VolumeMove}})
}
