package volumeops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/manager/volumes"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// drainMove is a group of volumes that a drain moves, or cannot move.
type drainMove struct {
	volumes []swarm.VolumeID
	tasks   []swarm.Task // one for each service
	from    swarm.NodeID
	to      swarm.NodeID
	err     error
}

// replicas returns the move's tasks, and the further replicas of their services that run on its node.
func (d drainMove) replicas(view *store.View) []swarm.Task {
	all := slices.Clone(d.tasks)
	for _, task := range view.TasksOn(d.from) {
		moves := slices.ContainsFunc(d.tasks, func(t swarm.Task) bool { return t.Service == task.Service })
		listed := slices.ContainsFunc(all, func(t swarm.Task) bool { return t.Service == task.Service && t.Slot == task.Slot })
		if moves && !listed && !task.Job && task.Status.State.Live() && task.Desired <= swarm.DesiredRun {
			all = append(all, task)
		}
	}
	return all
}

// planMeasureTimeout limits how long a plan measures volumes. After that, it assumes that they fit.
const planMeasureTimeout = 5 * time.Second

// PlanDrainMoves describes the moves that a drain of a node would start. It also returns the stops,
// from MustStop, that these moves would not avoid. The nodes in avoid are no destinations.
// A stop begins with the name of its replica; the reason after that is never read.
func (c *Controller) PlanDrainMoves(ctx context.Context, node swarm.NodeID, avoid []swarm.NodeID, stops []string) (moves, remaining []string) {
	view := c.store.View()
	remaining = slices.Clone(stops)
	measuring, cancel := context.WithTimeout(ctx, planMeasureTimeout)
	defer cancel()
	refused := make(map[swarm.VolumeID]error) // by the disk of a node that could run the services
	accept := func(move drainMove) error {
		if slices.Contains(avoid, move.to) {
			return errors.New("the node is drained too")
		}
		if from, _ := view.Node(move.from); from.Availability == swarm.NodeDrained { // clients poll a drained node
			return nil
		}
		if _, err := c.checkFreeSpace(measuring, view, move.volumes, move.from, move.to); measuring.Err() == nil {
			refused[move.volumes[0]] = err
			return err
		}
		return nil
	}
	var earlier []drainMove
	for _, other := range avoid[:max(slices.Index(avoid, node), 0)] { // they are drained in this order
		earlier = append(earlier, c.planDrain(ctx, view, other, earlier, accept)...)
	}
	for _, move := range c.planDrain(ctx, view, node, earlier, accept) {
		if move.err == nil {
			moves = append(moves, strings.Join(shownNames(view, move.volumes), " and ")+" to "+state.Hostname(view, move.to))
		}
		for _, task := range c.state.MountedOn(view, node, move.volumes) {
			replica := fmt.Sprintf("%s/%s: ", task.Service.Stack(), swarm.SlotName(task.Service.Name(), task.Slot))
			switch at := slices.IndexFunc(remaining, func(stop string) bool { return strings.HasPrefix(stop, replica) }); {
			case at < 0, c.isLeftover(ctx, view, task):
			case move.err == nil:
				remaining = slices.Delete(remaining, at, at+1)
			case errors.Is(move.err, errGathers):
				remaining[at] = replica + "its volume stays on this node, because " + move.err.Error()
			case refused[move.volumes[0]] != nil:
				remaining[at] += ", and " + refused[move.volumes[0]].Error()
			}
		}
	}
	return moves, remaining
}

// isLeftover reports whether a task is not restarted anywhere, because its replica's newer revision failed.
func (c *Controller) isLeftover(ctx context.Context, view *store.View, task swarm.Task) bool {
	stack, err := c.state.Viewer(ctx, view)(task.Service.Stack())
	return err == nil && slices.Contains(reconciler.Leftovers(stack, c.store.Now()), task.ID)
}

// MoveVolumesOff starts moving the volumes of a node's services to other nodes, and returns a line
// about each. Call it just before the node is drained: a replica keeps running on a drained node only
// while its volumes are being copied.
func (c *Controller) MoveVolumesOff(ctx context.Context, node swarm.NodeID, by string) (lines []string) {
	view := c.store.View()
	begin := func(move drainMove) error {
		size, err := c.checkFreeSpace(ctx, view, move.volumes, node, move.to)
		if err != nil {
			return err
		}
		return c.state.Propose(ctx, store.Command{By: by, MoveVolumes: &store.MoveVolumes{Node: node, Volumes: move.volumes, Move: swarm.VolumeMove{
			To: move.to, Began: c.moveClock.next(c.store.Now()), Size: size, Synced: true, Precopy: true, Drain: true,
		}}})
	}
	for _, move := range c.planDrain(ctx, view, node, nil, begin) {
		names := strings.Join(shownNames(view, move.volumes), " and ")
		if move.err != nil {
			lines = append(lines, fmt.Sprintf("not moving %s: %v", names, move.err))
		} else {
			lines = append(lines, fmt.Sprintf("moving %s to %s", names, state.Hostname(view, move.to)))
		}
	}
	return lines
}

// CancelDrainMoves cancels the moves that a drain of a node started, unless their services have
// stopped already.
func (c *Controller) CancelDrainMoves(ctx context.Context, node swarm.NodeID, by string) error {
	for _, move := range volumes.Underway(c.store.View().MovingVolumes()) {
		if move.Node != node || !move.Drain || !move.Precopy {
			continue
		}
		if err := c.cancelMove(ctx, move, by); err != nil && !errors.Is(err, store.ErrStale) {
			return err
		}
	}
	return nil
}

// planDrain chooses a destination for each group of volumes that services mount on a node. A
// destination is chosen only if accept returns nil for it. The earlier moves are those of other nodes.
func (c *Controller) planDrain(ctx context.Context, view *store.View, node swarm.NodeID, earlier []drainMove, accept func(drainMove) error) (moves []drainMove) {
	if record, _ := view.Node(node); record.State != swarm.NodeReady || !c.CanSync(view, node) {
		return nil
	}
	for _, volume := range view.VolumesOn(node) {
		planned := func(move drainMove) bool { return slices.Contains(move.volumes, volume.ID) }
		if !volume.Current() || view.HoldOn(volume).Operation == ownership.Move || slices.ContainsFunc(moves, planned) {
			continue
		}
		services, err := c.mountingServices(ctx, view, node, volume.ID)
		if err != nil || len(services) == 0 { // a global service has its own volume on each node
			continue
		}
		move := drainMove{volumes: []swarm.VolumeID{volume.ID}, from: node}
		if move.err = c.describeDrainMove(ctx, view, volume, &move); move.err == nil {
			move.to, move.err = c.chooseDestination(ctx, view, volume, move, slices.Concat(earlier, moves), accept)
		}
		moves = append(moves, move)
	}
	return moves
}

// describeDrainMove fills in the volumes and tasks of a move, or returns why the volume must stay.
func (c *Controller) describeDrainMove(ctx context.Context, view *store.View, volume swarm.KeptVolume, move *drainMove) error {
	group, services, err := c.volumeGroup(ctx, view, volume.Node, volume.ID)
	if err == nil {
		err = c.checkLeftWorkTree(ctx, view, volume.ID)
	}
	if err != nil {
		return err
	}
	move.volumes, move.tasks = group, firstReplicas(services)
	for i := range move.tasks {
		move.tasks[i].Slot = append(volume.Slots.List(), 1)[0]
	}
	for _, service := range services {
		if service.WritesFolders() {
			return fmt.Errorf("service %s/%s also writes to bind mounts on this node", service.stack, service.Name)
		}
	}
	_, err = c.checkMovable(ctx, view, volumes.Move{Node: volume.Node, Volumes: group})
	return err
}

// chooseDestination returns the first node that can take a move in addition to the earlier ones. Nodes
// are ordered by the spread of the replicas. Among equals the standby node comes first, then the others by load.
func (c *Controller) chooseDestination(ctx context.Context, view *store.View, volume swarm.KeptVolume, move drainMove, earlier []drainMove, accept func(drainMove) error) (swarm.NodeID, error) {
	peers, err := c.peersOf(ctx, view, move, earlier)
	if err != nil {
		return "", err
	}
	load := c.state.Placer.Load()
	for _, other := range earlier {
		load[other.to] += len(other.tasks)
	}
	load[volume.Standby.Node] = -1
	nodes := slices.DeleteFunc(view.Nodes(), func(n swarm.Node) bool {
		return n.ID == volume.Node || !placement.TakesTasks(n) || !c.CanSync(view, n.ID)
	})
	slices.SortStableFunc(nodes, func(a, b swarm.Node) int { return cmp.Or(peers.compare(&a, &b), cmp.Compare(load[a.ID], load[b.ID])) })

	var first, crowded error
	for _, node := range nodes {
		if peers.gathers(node.ID) || move.meetsCopy(view, node.ID, earlier) {
			crowded = errGathers
			continue
		}
		tasks, ids := move.replicas(view), slices.Clone(move.volumes)
		for _, other := range earlier {
			if other.to == node.ID {
				tasks, ids = append(tasks, other.replicas(view)...), append(ids, other.volumes...)
			}
		}
		move.to = node.ID
		err := c.checkDestination(ctx, view, tasks, ids, node.ID, true)
		if err == nil {
			err = accept(move)
		}
		if err == nil {
			return node.ID, nil
		}
		first = cmp.Or(first, err)
	}
	return "", cmp.Or(crowded, first, errors.New("no other node accepts replicas"))
}
