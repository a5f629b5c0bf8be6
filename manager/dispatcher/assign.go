package dispatcher

import (
	"cmp"
	"net"
	"slices"
	"strconv"

	"github.com/gitswarm/gitswarm/swarm"
)

// cluster is what assignments are made from; a store.View is one.
type cluster interface {
	Node(swarm.NodeID) (swarm.Node, bool)
	Tasks(swarm.StackName) []swarm.Task
	EndpointsOf(swarm.StackName) []swarm.Endpoint
	NetworksOf(swarm.StackName) []swarm.AllocatedNetwork
	Network(swarm.NetworkID) (swarm.AllocatedNetwork, bool)
	VolumesOn(swarm.NodeID) []swarm.KeptVolume
	VolumeOwner(swarm.VolumeID) swarm.StackName
	Nodes() []swarm.Node
	Stack(swarm.StackName) (swarm.StackRecord, bool)
	Cluster() (swarm.Cluster, bool)
}

// Facts are what an assignment tells of a TaskSpec beside its digest, and the
// contents that a node may fetch for it.
type Facts struct {
	Hostname string
	Networks []swarm.Attachment
	Files    []swarm.Digest
	Checked  bool            // its tasks have a health check
	Shares   string          // the service whose containers' network, processes or memory its tasks have
	Template *swarm.TaskSpec // the spec, if it has fields to fill in for each task
}

func add(a *swarm.Assignment, part swarm.Assignment) {
	a.Tasks = append(a.Tasks, part.Tasks...)
	a.Networks = append(a.Networks, part.Networks...)
	a.Services = append(a.Services, part.Services...)
	a.Neighbors = append(a.Neighbors, part.Neighbors...)
}

// sortAssignment is needed where parts were put together: stack "a-b" sorts
// after stack "a", but "a-b/web" before "a/web".
func sortAssignment(a *swarm.Assignment) {
	slices.SortFunc(a.Tasks, func(a, b swarm.AssignedTask) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(a.Networks, func(a, b swarm.AssignedNetwork) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(a.Services, func(a, b swarm.AssignedService) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(a.Neighbors, func(a, b swarm.Neighbor) int { return cmp.Compare(a.Task, b.Task) })
}

// stackParts is what nodes are told of one stack. It is made once for each change of the
// stack, and each node gets a part of it.
type stackParts struct {
	tasks     map[swarm.NodeID][]swarm.AssignedTask // by id
	networks  []swarm.AssignedNetwork               // by id
	services  []service                             // by id
	neighbors []swarm.Neighbor                      // live tasks with addresses, by id
	draining  []swarm.TaskID                        // asked to drain, not yet known to be out of every load balancer
}

func assignedNetwork(view cluster, n swarm.AllocatedNetwork) swarm.AssignedNetwork {
	cluster, _ := view.Cluster()
	return swarm.AssignedNetwork{
		ID: n.ID, VNI: n.VNI, Subnet: n.Subnet, Gateway: n.Gateway, Internal: n.Internal, MTU: n.MTU, Strict: n.Strict, Encrypted: n.Encrypted,
		IPv6: n.IPv6, KnownAs: n.KnownAs, Offline: cluster.Offline(),
	}
}

func newStackParts(view cluster, stack swarm.StackName, facts func(swarm.Digest) Facts) stackParts {
	s := stackParts{tasks: make(map[swarm.NodeID][]swarm.AssignedTask)}
	for _, network := range view.NetworksOf(stack) {
		s.networks = append(s.networks, assignedNetwork(view, network))
	}
	index, fixed := make(map[swarm.ServiceID]int), false
	for _, e := range view.EndpointsOf(stack) {
		index[e.Service] = len(s.services)
		s.services = append(s.services, newService(e))
		fixed = fixed || len(e.Fixed) > 0
	}

	record, _ := view.Stack(stack)
	tasks, runs := swarm.SplitRuns(view.Tasks(stack))
	down, away := downNodes(view, tasks), map[swarm.TaskID]bool(nil)
	serving, closed := servingTasks(tasks, down), closedBefore(tasks)
	if fixed {
		away = offline(tasks, down)
	}
	for _, task := range tasks {
		if task.Node == "" {
			continue
		}
		told, known := assigned(task, away[task.ID]), Facts{}
		if task.Status.State.Live() {
			known = facts(task.Spec)
		}
		if known.Shares != "" {
			told.Offline = !canShareWith(tasks, task, swarm.NewServiceID(stack, known.Shares))
		}
		if known.Template != nil {
			told.Spec, known = expandSpec(known, templateValues(view, task))
		}
		if at, found := index[task.Service]; found {
			told.Stopping = s.services[at].stopping
		}
		if task.ForRestore() && task.Desired == swarm.DesiredRemove { // its data is discarded, so nothing should wait for it
			told.Stopping.Grace = -1
		}
		told.TakesPorts, told.GivesPorts = record.TakesPorts(), record.GivesPorts()
		told.LogOwner, told.Startup.Generation = record.LogOwner(), task.Generation
		told.Startup.ClosedBefore = closed[task.Service]
		if told.NeedsFiles {
			told.Startup.DataChange = task.DataChange
		}
		s.tasks[task.Node] = append(s.tasks[task.Node], told)
		if task.Desired == swarm.DesiredDrain && task.Status.State.Live() && !task.Status.Drained {
			s.draining = append(s.draining, task.ID)
		}
		if !task.Status.State.Live() {
			continue
		}
		if len(task.Addresses) > 0 && !away[task.ID] {
			s.neighbors = append(s.neighbors, swarm.Neighbor{Task: task.ID, Node: task.Node, Addresses: task.Addresses, Service: task.Service})
		}
		if at, found := index[task.Service]; found {
			checked := known.Checked && task.Status.Closed.None()
			takes := acceptsConnections(task) && !down[task.Node] && (checked || serving[task.Replica()] == task.ID)
			s.services[at].add(task, known, takes, networkView{view})
		}
	}
	for _, run := range runs {
		s.addRun(run, record.LogOwner(), view, facts)
	}
	s.completeServices(view, record)
	s.splitTraffic(record.Rollout, tasks, down, facts)
	return s
}

// completeServices says of each service what follows from all of its tasks and networks.
func (s *stackParts) completeServices(view cluster, record swarm.StackRecord) {
	for i := range s.services {
		s.services[i].TakesPorts = record.TakesPorts() && len(s.services[i].Ports) > 0
		s.services[i].GivesPorts = record.GivesPorts() && len(s.services[i].Ports) > 0
		if len(s.services[i].Routes) > 0 {
			s.services[i].Idling = record.Idling()
		}
		s.services[i].sort()
		for id := range s.services[i].on {
			network, _ := view.Network(id)
			s.services[i].Encrypted = s.services[i].Encrypted || network.Encrypted
			if network.Strict && len(s.services[i].Routes) > 0 {
				s.services[i].Strict = append(s.services[i].Strict, id)
			}
		}
		slices.Sort(s.services[i].Strict)
	}
}

// addRun tells of a task that is no replica: its service has nothing of it, but others
// know by its address that it is of that service.
func (s *stackParts) addRun(run swarm.Task, owner swarm.LogOwner, view cluster, facts func(swarm.Digest) Facts) {
	if run.Node == "" {
		return
	}
	told, known := assigned(run, false), Facts{}
	told.LogOwner = owner
	if run.Status.State.Live() {
		known = facts(run.Spec)
	}
	if known.Template != nil {
		told.Spec, _ = expandSpec(known, templateValues(view, run))
	}
	s.tasks[run.Node] = append(s.tasks[run.Node], told)
	if len(run.Addresses) > 0 && run.Status.State.Live() {
		s.neighbors = append(s.neighbors, swarm.Neighbor{Task: run.ID, Node: run.Node, Addresses: run.Addresses, Service: run.Service})
	}
}

// canShareWith reports whether the service has a running task that a task can share the
// network of: on its node, with its slot.
func canShareWith(tasks []swarm.Task, to swarm.Task, service swarm.ServiceID) bool {
	return slices.ContainsFunc(tasks, func(t swarm.Task) bool {
		return t.Service == service && t.Node == to.Node && t.Slot == to.Slot && t.Status.State.Running() && t.Desired < swarm.DesiredStop
	})
}

// downNodes tells which of the tasks' nodes are down.
func downNodes(view cluster, tasks []swarm.Task) map[swarm.NodeID]bool {
	down := make(map[swarm.NodeID]bool)
	for i := range tasks {
		id := tasks[i].Node
		if _, asked := down[id]; !asked && id != "" {
			node, known := view.Node(id)
			down[id] = known && node.State == swarm.NodeDown
		}
	}
	return down
}

// offline returns the tasks that must keep off their networks because another
// one of their service has the same fixed address. It is with the one that
// runs, the youngest if several do; a node that is down takes no address along.
func offline(tasks []swarm.Task, down map[swarm.NodeID]bool) map[swarm.TaskID]bool {
	byAge := slices.SortedFunc(slices.Values(tasks), func(a, b swarm.Task) int {
		return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID))
	})
	holders, off := make(map[swarm.Address]swarm.Task), make(map[swarm.TaskID]bool)
	for _, task := range byAge {
		if task.Node == "" || !task.Status.State.Live() {
			continue
		}
		for _, address := range task.Addresses {
			holder, held := holders[address]
			if held && !task.Status.State.Running() && !down[holder.Node] {
				off[task.ID] = true
				continue
			}
			if held {
				off[holder.ID] = true
			}
			holders[address] = task
		}
	}
	return off
}

func assigned(t swarm.Task, offline bool) swarm.AssignedTask {
	a := swarm.AssignedTask{
		ID: t.ID, Service: t.Service, Slot: t.Slot, Spec: t.Spec, Revision: t.Revision,
		Desired: t.Desired, Job: t.Job, Addresses: t.Addresses, Offline: offline, Reload: t.Reload, Run: t.Run != nil,
		Exclusive: t.Exclusive, DataPaths: t.DataPaths, NeedsFiles: t.DataNode != "" && t.DataNode != t.Node,
		Lineage: t.Lineage, ExclusiveLineage: t.ExclusiveLineage, Implicit: t.Implicit,
	}
	if t.Run != nil {
		a.VolumesOf = t.Run.Before
	}
	if !t.Status.State.Live() { // a node that lost its record of the end, on a full disk, must not start it again
		a.Desired = max(a.Desired, swarm.DesiredStop)
	}
	if t.Claims != nil {
		a.Generic = t.Claims.Resources.Generic
	}
	return a
}

// part is what one node gets of the stack: its own tasks, the networks among
// those that it has, the other nodes' tasks on these, and the services that are
// on these or publish ports.
func (s stackParts) part(node swarm.NodeID, has func(swarm.NetworkID) bool) swarm.Assignment {
	part := swarm.Assignment{Tasks: s.tasks[node]}
	for _, network := range s.networks {
		if has(network.ID) {
			part.Networks = append(part.Networks, network)
		}
	}
	for _, service := range s.services {
		if service.isExposed() || service.reaches(has) {
			part.Services = append(part.Services, service.AssignedService)
		}
	}
	for _, neighbor := range s.neighbors {
		on := func(a swarm.Address) bool { return has(a.Network) }
		if neighbor.Node != node && slices.ContainsFunc(neighbor.Addresses, on) {
			part.Neighbors = append(part.Neighbors, neighbor)
		}
	}
	return part
}

// networksOf returns the networks that a node's tasks have addresses on. Tasks
// that have ended count until they are forgotten, so that a restart does not
// take a bridge down and up.
func networksOf(tasks []swarm.AssignedTask) map[swarm.NetworkID]bool {
	networks := make(map[swarm.NetworkID]bool)
	for _, task := range tasks {
		for _, address := range task.Addresses {
			networks[address.Network] = true
		}
	}
	return networks
}

// dataPaths lists, by id, where each node takes containers' traffic.
func dataPaths(view cluster) []swarm.AssignedNode {
	cluster, _ := view.Cluster()
	var nodes []swarm.AssignedNode
	for _, node := range view.Nodes() {
		if node.Description.DataPath != "" {
			nodes = append(nodes, assignedNode(cluster, node))
		}
	}
	return nodes
}

// assignedNode is a node as the others see it. Of its keys they hear those that
// the cluster has, and the ones before them.
func assignedNode(cluster swarm.Cluster, node swarm.Node) swarm.AssignedNode {
	settings, down := cluster.Settings.Defaulted(), node.State == swarm.NodeDown
	return swarm.AssignedNode{
		ID: node.ID, DataPath: net.JoinHostPort(node.Description.DataPath, strconv.Itoa(int(settings.DataPort))),
		Conduit: settings.ConduitPort, Edition: cluster.KeyEdition, Down: down, Probe: node.Description.ProbeScope(),
		Keys: slices.DeleteFunc(slices.Clone(node.Description.Keys), func(k swarm.NodeKey) bool {
			return k.Edition != cluster.KeyEdition && (down || k.Edition+1 != cluster.KeyEdition) // the others keep no old keys for one that is off
		}),
	}
}

// asideLevel is that of the first build whose nodes set volumes aside.
const asideLevel = 10

// volumesToRemove are what was given up on a node, by id, with the stamps of all its volumes.
type volumesToRemove struct {
	all, aside []swarm.VolumeID
	stamps     []swarm.AssignedVolume
}

func volumesToRemoveOn(view cluster, node swarm.NodeID) (volumes volumesToRemove) {
	for _, volume := range view.VolumesOn(node) {
		// Writing a stamp would change files that are being copied. The node needs one that is written
		// already, to keep other files out of backups and standby copies.
		written := volume.Stamp.UID != "" && volume.StampState == swarm.StampWritten
		if (!volume.Held || written) && (!volume.Moving() || volume.Move.Synced) {
			assigned := volume.Assigned()
			assigned.Slots = volume.Slots
			assigned.Unsynced = volume.Current() && volume.Standby.Usable() && !volume.StandbyComplete()
			if record, _ := view.Stack(view.VolumeOwner(volume.ID)); record.Applied.Local() {
				assigned.Project = record.Applied.Dir
			}
			volumes.stamps = append(volumes.stamps, assigned)
		}
		if volume.Dropped.IsZero() {
			continue
		}
		volumes.all = append(volumes.all, volume.ID)
		if volume.Aside {
			volumes.aside = append(volumes.aside, volume.ID)
		}
	}
	slices.Sort(volumes.all)
	slices.Sort(volumes.aside)
	return volumes
}

// tell fills in what the session's agent is told of them.
func (v volumesToRemove) tell(s *session, a *swarm.Assignment) {
	a.Volumes = v.all
	if s.level >= asideLevel {
		a.Aside = v.aside
	}
	if s.level >= swarm.VolumeIdentityLevel {
		a.Stamps = v.stamps
	}
	if s.level < swarm.ReplicaLevel {
		a.Stamps = slices.Clone(a.Stamps)
		for i := range a.Stamps {
			a.Stamps[i].Slots = ""
		}
	}
	if s.level < swarm.EpochLevel {
		for i := range a.Stamps {
			a.Stamps[i].Unsynced, a.Stamps[i].Stamp.Epoch = false, ""
		}
	}
	if s.level < swarm.OwnershipLevel {
		for i := range a.Stamps {
			a.Stamps[i].Project = ""
		}
	}
}
