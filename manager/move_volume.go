package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/bytesize"
	"github.com/gitswarm/gitswarm/internal/errtext"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/revive"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/manager/volumes"
	"github.com/gitswarm/gitswarm/swarm"
)

// volumeAgents is implemented by agents that can copy volumes between nodes.
type volumeAgents interface {
	volumes.Agents
	MeasureVolume(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID) (size, free int64, err error)
	Pull(ctx context.Context, node swarm.NodeID, request swarm.PullRequest) error
}

var errNoMoves = errors.New("this manager is not configured to copy volumes between nodes")

// moveVolumes runs the volume migration controller for one leader term.
func (l *leader) moveVolumes(ctx context.Context) error {
	agents, ok := l.config.Agents.(volumeAgents)
	if !ok {
		return nil
	}
	return volumes.New(volumes.Config{
		Store: l.store, Agents: agents, Users: l.mountedOn, Log: l.log, Prepare: l.prepareMove, Arriving: l.reviveOnSwitchover,
		Contents: l.content,
	}).Run(ctx)
}

// MoveVolume starts migrating a volume to another node. If a service mounts the volume together
// with other volumes on the same node, those move too. MoveVolume returns all volumes that will
// move. All checks run before any task is stopped.
func (m *Manager) MoveVolume(ctx context.Context, id swarm.VolumeID, from, to swarm.NodeID, by string) ([]swarm.VolumeID, error) {
	return m.MoveSlot(ctx, id, 0, from, to, by)
}

// beginMove runs the pre-flight checks for a volume move and proposes it. Slot 0 moves the whole copy.
func (m *Manager) beginMove(ctx context.Context, id swarm.VolumeID, slot int, from, to swarm.NodeID, by string) ([]swarm.VolumeID, error) {
	agents, ok := m.config.Agents.(volumeAgents)
	if !ok {
		return nil, errNoMoves
	}
	view := m.store.View()
	volume, err := m.findMovable(ctx, view, id, from)
	if err != nil {
		return nil, err
	}
	move, users, err := m.checkMove(ctx, view, volume, slot, to)
	if err != nil {
		return nil, err
	}
	move.Size, err = checkFreeSpace(ctx, view, agents, move.Volumes, volume.Node, to)
	if err == nil {
		err = m.pullImages(ctx, view, users, to)
	}
	if err != nil {
		return nil, err
	}
	move.Began, move.Precopy = m.moveClock.next(m.store.Now()), move.Synced
	return move.Volumes, m.propose(ctx, store.Command{By: by, MoveVolumes: &store.MoveVolumes{Node: move.Node, Volumes: move.Volumes, Move: move.VolumeMove}})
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

// canSync reports whether the nodes can copy volumes to each other while services run.
func (s *clusterState) canSync(view *store.View, nodes ...swarm.NodeID) bool {
	_, syncs := s.config.Agents.(volumes.Syncer)
	_, moves := s.config.Agents.(volumeAgents)
	return syncs && moves && s.store.Speaks(swarm.RecoveryLevel) && !slices.ContainsFunc(nodes, func(id swarm.NodeID) bool {
		node, _ := view.Node(id)
		return node.Description.Level < swarm.RecoveryLevel
	})
}

// checkMove runs the checks of a move that need no request to a node. It returns the move and the tasks
// that it stops.
func (s *clusterState) checkMove(ctx context.Context, view *store.View, volume swarm.KeptVolume, slot int, to swarm.NodeID) (move volumes.Move, users []swarm.Task, err error) {
	move.Node, move.To, move.Synced = volume.Node, to, s.canSync(view, volume.Node, to)
	if slot != 0 && !volume.Slots.Has(slot) {
		return move, nil, fmt.Errorf("the copy on %s has no data of replica %d; see `gitswarm volume ls`", hostname(view, volume.Node), slot)
	}
	if err := cmp.Or(checkMoveNodes(view, volume.Node, to), s.checkLeftWorkTree(ctx, view, volume.ID)); err != nil {
		return move, nil, err
	}
	if move.Volumes, _, err = s.volumeGroup(ctx, view, volume.Node, volume.ID); err != nil {
		return move, nil, err
	}
	if move.Slots, err = s.splitSlots(ctx, view, volume.Node, move.Volumes, slot); err != nil {
		return move, nil, err
	}
	if move.Slots != "" && !move.Synced {
		return move, nil, errCannotSplit
	}
	if users, err = s.checkMovable(ctx, view, move); err != nil {
		return move, nil, err
	}
	return move, users, s.checkDestination(ctx, view, users, move.Volumes, to, move.Synced)
}

// checkLeftWorkTree refuses to move a volume of a stack that still runs a working tree. After a switch to git
// was rolled back, its services use volumes that their definitions do not name.
func (s *clusterState) checkLeftWorkTree(ctx context.Context, view *store.View, id swarm.VolumeID) error {
	record, _ := view.Stack(view.VolumeOwner(id))
	healthy, err := s.content(ctx, record.Healthy.Content)
	if healthy.MountsWorkTree() {
		return fmt.Errorf("stack %s still runs the working tree of `gitswarm up`; deploy it from git first", record.Name)
	}
	return err
}

// checkDestination returns an error if a node cannot take the volumes or run the tasks. A synced move
// may go to a node with an old copy of a volume, because it sets that aside.
func (s *clusterState) checkDestination(ctx context.Context, view *store.View, tasks []swarm.Task, group []swarm.VolumeID, to swarm.NodeID, synced bool) error {
	for _, id := range group {
		if err := checkNameFree(view, id, to); err != nil && (!synced || !hasOldCopy(view, id, to)) {
			return err
		}
	}
	return s.checkRunnable(ctx, view, tasks, group, to)
}

func (s *clusterState) checkRunnable(ctx context.Context, view *store.View, tasks []swarm.Task, group []swarm.VolumeID, to swarm.NodeID) error {
	reason, err := s.placer.Unsuited(view, tasks, group, to, s.viewer(ctx, view))
	if reason != "" {
		return fmt.Errorf("node %s cannot run %s", hostname(view, to), reason)
	}
	return err
}

// hasOldCopy reports whether a node has a copy of a volume that was released or moved away.
func hasOldCopy(view *store.View, id swarm.VolumeID, node swarm.NodeID) bool {
	_, old := placement.VolumesNamed(view, id)
	return slices.ContainsFunc(old, func(v swarm.KeptVolume) bool { return v.Node == node })
}

// prepareMove pulls the images of a move in progress, and checks that its services can still run on
// the destination. Rollouts may change them while the volumes are copied.
func (s *clusterState) prepareMove(ctx context.Context, move volumes.Move) error {
	view := s.store.View()
	group, _, err := s.volumeGroup(ctx, view, move.Node, move.Volumes[0])
	if err != nil {
		return err
	}
	if slices.ContainsFunc(group, func(id swarm.VolumeID) bool { return !slices.Contains(move.Volumes, id) }) {
		return errors.New("its services have started to use another volume; start the move again")
	}
	users := move.Affected(s.mountedOn(view, move.Node, move.Volumes))
	slices.SortStableFunc(users, func(a, b swarm.Task) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Slot, b.Slot))
	})
	users = slices.CompactFunc(slices.DeleteFunc(users, func(t swarm.Task) bool { return t.Job }), func(a, b swarm.Task) bool { return a.Replica() == b.Replica() })
	if err := s.checkRunnable(ctx, view, users, move.Volumes, move.To); err != nil {
		return err
	}
	return s.pullImages(ctx, view, users, move.To)
}

// reviveOnSwitchover lets services that gave up start again if their volumes move to the standby
// node, as they would after a failover.
func (s *clusterState) reviveOnSwitchover(ctx context.Context, move volumes.Move) {
	view := s.store.View()
	if volume, _ := volumeOn(view, move.Volumes[0], move.Node); volume.Standby.Node != move.To {
		return
	}
	_, services, _ := s.volumeGroup(ctx, view, move.Node, move.Volumes[0])
	for _, task := range firstReplicas(services) {
		record, _ := view.Stack(task.Service.Stack())
		decision := swarm.Decision{Stack: record.Name, Version: record.Version, Desire: revive.Desires(view.Tasks(record.Name), task.Service, "volume moves")}
		if len(decision.Desire) == 0 {
			continue
		}
		if err := s.propose(ctx, store.Command{Decide: &store.Decide{Decision: decision}}); err != nil {
			s.log.Warn("failed to restart a service after a switchover", "service", task.Service, "err", err)
		}
	}
}

// findMovable returns the volume to move. It returns an error for a volume that is not stored on a
// node, since that needs no move.
func (m *Manager) findMovable(ctx context.Context, view *store.View, id swarm.VolumeID, from swarm.NodeID) (swarm.KeptVolume, error) {
	kept, _ := placement.VolumesNamed(view, id)
	kept = slices.DeleteFunc(kept, func(v swarm.KeptVolume) bool { return from != "" && v.Node != from })
	external, _ := operatorVolume(view, id)
	switch {
	case external.Mount != nil:
		return external, fmt.Errorf("the volume is %s, which is not tied to a node: its services can run anywhere, so there is nothing to move", external.Mount.Source)
	case len(kept) > 1:
		return swarm.KeptVolume{}, fmt.Errorf("%d nodes have a volume with this name; select one with --from", len(kept))
	case len(kept) == 1:
		return kept[0], checkIdle(view, kept[0])
	}
	record, _ := view.Stack(view.VolumeOwner(id))
	stack, err := m.content(ctx, record.Accepted.Content)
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
		return fmt.Errorf("volume %s on %s %s; run `gitswarm status` to see how to repair it", view.VolumeName(volume.ID).Shown(), hostname(view, volume.Node), volume.Fault.Describe())
	}
	return checkNotHeld(view, volume)
}

// checkMoveNodes returns an error if the source or destination node cannot take part in a move.
func checkMoveNodes(view *store.View, from, to swarm.NodeID) error {
	name := hostname(view, to)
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
			return fmt.Errorf("node %s, which holds the volume, is %s; start it, or run `gitswarm status` to see how to fail over or restore the volume", hostname(view, id), node.State)
		case node.Description.Level < store.MoveLevel:
			return fmt.Errorf("node %s runs an older build that cannot move volumes; run `gitswarm upgrade`", hostname(view, id))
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
			return fmt.Errorf("volume %s on node %s is already moving to node %s; a node can hold only one volume with that name", view.VolumeName(id).Shown(), hostname(view, volume.Node), hostname(view, node))
		case volume.Node != node:
		case !volume.Dropped.IsZero():
			return fmt.Errorf("node %s is %s %s; try again in a moment", hostname(view, node), errtext.StaleCopy, view.VolumeName(id).Shown())
		case volume.Moved():
			return fmt.Errorf("node %[1]s still has the old copy of %[2]s from an earlier move; delete it with `gitswarm volume rm %[2]s --node %[1]s`", hostname(view, node), view.VolumeName(id).Shown())
		default:
			return fmt.Errorf("node %s already has its own volume %s; choose a node without one, see `gitswarm volume ls`", hostname(view, node), view.VolumeName(id).Shown())
		}
	}
	return nil
}

// volumeGroup returns the volumes that must move together with the given volume, and the services
// that mount them. Two volumes on a node must move together if one service mounts both.
func (s *clusterState) volumeGroup(ctx context.Context, view *store.View, node swarm.NodeID, first swarm.VolumeID) (found []swarm.VolumeID, all []stackService, err error) {
	found = []swarm.VolumeID{first}
	for i := 0; i < len(found); i++ {
		services, err := s.mountingServices(ctx, view, node, found[i])
		if err != nil {
			return nil, nil, err
		}
		for _, service := range services {
			for _, id := range placement.MountedVolumes(service.stack, service.Service) {
				kept, _ := placement.VolumesNamed(view, id)
				if slices.ContainsFunc(kept, func(v swarm.KeptVolume) bool { return v.Node == node }) && !slices.Contains(found, id) {
					found = append(found, id)
				}
			}
		}
		all = append(all, services...)
	}
	slices.Sort(found)
	return found, all, nil
}

// firstReplicas returns one stand-in task for each of the services.
func firstReplicas(services []stackService) (tasks []swarm.Task) {
	for _, service := range services {
		task := firstReplica(service.stack, service.Service)
		if !slices.ContainsFunc(tasks, func(t swarm.Task) bool { return t.Service == task.Service }) {
			tasks = append(tasks, task)
		}
	}
	return tasks
}

// checkMovable returns the tasks that a move stops, or an error if it would disturb something else that
// is in progress, or cost a quorum group several members.
func (s *clusterState) checkMovable(ctx context.Context, view *store.View, move volumes.Move) ([]swarm.Task, error) {
	for _, volume := range view.VolumesOn(move.Node) {
		if err := checkIdle(view, volume); err != nil && slices.Contains(move.Volumes, volume.ID) {
			return nil, err
		}
	}
	users := move.Affected(s.mountedOn(view, move.Node, move.Volumes))
	for _, task := range users {
		if _, replica := s.serviceOfTask(view, task); task.Job || !replica {
			return nil, fmt.Errorf("task %s is using the volume, and a move would interrupt it; wait until it finishes", task.ID)
		}
		if record, _ := view.Stack(task.Service.Stack()); placement.IsRolling(record) {
			return nil, fmt.Errorf("a rollout of stack %[1]s is in progress; wait for it with `gitswarm status %[1]s --wait`", record.Name)
		}
	}
	return users, s.checkOneMember(ctx, view, users)
}

// stackService is a service and the name of its stack.
type stackService struct {
	stack swarm.StackName
	swarm.Service
}

// mountingServices returns the services that mount a volume on the given node. Services of the
// volume's own stack always count. Services of other stacks count only if they have a live task on
// that node.
func (s *clusterState) mountingServices(ctx context.Context, view *store.View, node swarm.NodeID, id swarm.VolumeID) ([]stackService, error) {
	var all []stackService
	name := view.VolumeOwner(id)
	if record, found := view.Stack(name); found {
		for _, digest := range []swarm.Digest{record.Accepted.Content, record.Healthy.Content} {
			stack, err := s.content(ctx, digest)
			if err != nil {
				return nil, err
			}
			if stack == nil {
				continue
			}
			for _, service := range stack.Services {
				all = append(all, stackService{name, service})
			}
		}
	}
	for _, task := range view.TasksOn(node) {
		if service, found := s.serviceOfTask(view, task); found && task.Status.State.Live() {
			all = append(all, stackService{task.Service.Stack(), service})
		}
	}

	var mounting []stackService
	for _, service := range all {
		if !slices.Contains(placement.MountedVolumes(service.stack, service.Service), id) {
			continue
		}
		if service.Mode.PerNode() {
			return nil, fmt.Errorf("service %s/%s is global and has a separate volume on each node", service.stack, service.Name)
		}
		mounting = append(mounting, service)
	}
	return mounting, nil
}

// mountedOn returns the live tasks on node that mount any of the volumes.
func (s *clusterState) mountedOn(view *store.View, node swarm.NodeID, ids []swarm.VolumeID) []swarm.Task {
	var users []swarm.Task
	for _, task := range view.TasksOn(node) {
		mounts := func(id swarm.VolumeID) bool { return slices.Contains(ids, id) }
		if task.Status.State.Live() && !task.ForRestore() && slices.ContainsFunc(s.mountedBy(view, task), mounts) {
			users = append(users, task)
		}
	}
	return users
}

// mountedBy returns the volumes that a task mounts, even if the task no longer matches the current
// spec of its service.
func (s *clusterState) mountedBy(view *store.View, task swarm.Task) []swarm.VolumeID {
	service, found := s.serviceOfTask(view, task)
	if !found {
		var err error
		if service.Task, err = s.specOf(context.Background(), task); err != nil { // safe to ignore: the node refuses to copy a volume that is in use
			return nil
		}
	}
	return ownership.Mounted(task.ID.VolumeStack(task.Service), service.Task)
}

// pullImages pre-pulls the tasks' images on the destination node, so that the pull does not add to
// the downtime.
func (s *clusterState) pullImages(ctx context.Context, view *store.View, tasks []swarm.Task, to swarm.NodeID) error {
	for _, task := range tasks {
		service, found := s.serviceOfTask(view, task)
		if !found {
			continue
		}
		if err := s.pullImage(ctx, to, service); err != nil {
			return fmt.Errorf("pull image for %s: %w", task.Service, err)
		}
	}
	return nil
}

func (s *clusterState) pullImage(ctx context.Context, node swarm.NodeID, service swarm.Service) error {
	agents, ok := s.config.Agents.(volumeAgents)
	if !ok {
		return errNoMoves
	}
	access, err := RegistryAccess(s.store, s.blobs)(ctx, swarm.RegistryOf(service.Task.Image))
	if err != nil {
		return err
	}
	return agents.Pull(ctx, node, swarm.PullRequest{Image: service.Task.Image, Manifest: service.Task.Manifest, Access: access})
}

// measureTimeout limits how long nodes may take to measure volume sizes.
const measureTimeout = 2 * time.Minute

// checkFreeSpace returns the total size of the volumes in bytes, or an error if the destination
// does not have enough free space for them.
func checkFreeSpace(ctx context.Context, view *store.View, agents volumeAgents, ids []swarm.VolumeID, from, to swarm.NodeID) (int64, error) {
	ctx, stop := context.WithTimeout(ctx, measureTimeout)
	defer stop()
	total := int64(0)
	for _, id := range ids {
		size, _, err := agents.MeasureVolume(ctx, from, id)
		if err != nil {
			return 0, err
		}
		total += size
	}
	existing, free, err := agents.MeasureVolume(ctx, to, ids[0])
	if err != nil {
		return 0, err
	}
	if existing > 0 && !hasOldCopy(view, ids[0], to) {
		return 0, fmt.Errorf("node %[1]s has files for volume %[2]s that the cluster has no record of; inspect them under volumes in its data directory, and delete them with `gitswarm volume rm %[2]s --node %[1]s`", hostname(view, to), ids[0].Shown())
	}
	if syncer, ok := agents.(volumes.Syncer); ok {
		copies, _ := syncer.InspectStandby(ctx, to, ids) // an older node has none
		for _, standby := range copies {
			if !standby.Promoted {
				free += standby.Size
			}
		}
	}
	if need := total + total/20; free < need { // 5% headroom for directories and other writes on the node
		return 0, fmt.Errorf("node %s has %s free, but %s is needed; `gitswarm volume prune --purge` lists what can be deleted", hostname(view, to), bytesize.Text(free), bytesize.Text(need))
	}
	return total, nil
}

// StopMove cancels a volume move. The volume's services run on its current node.
func (m *Manager) StopMove(ctx context.Context, id swarm.VolumeID, by string) error {
	return m.StopMoveFrom(ctx, id, "", by)
}

// StopMoveFrom is like StopMove for the copy on one node. If the node is empty, any copy will do.
func (m *Manager) StopMoveFrom(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) error {
	for _, move := range volumes.Underway(m.store.View().MovingVolumes()) {
		if slices.Contains(move.Volumes, id) && (node == "" || node == move.Node) {
			return m.cancelMove(ctx, move, by)
		}
	}
	return fmt.Errorf("cancel move of volume %s: no move is in progress; run `gitswarm volume ls` to see where the volume is", m.store.View().VolumeName(id).Shown())
}

func (m *Manager) cancelMove(ctx context.Context, move volumes.Move, by string) error {
	move.Ended, move.Problem = m.store.Now(), "canceled by "+operator(by)
	return m.propose(ctx, store.Command{By: by, MoveVolumes: &store.MoveVolumes{Node: move.Node, Volumes: move.Volumes, Move: move.VolumeMove}})
}
