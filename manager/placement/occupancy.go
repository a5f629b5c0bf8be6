package placement

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// occupancy caches the cluster-wide state needed for scheduling and address allocation. It is
// updated incrementally from a store subscription, so its cost is proportional to what changed. On
// a new leader everything counts as changed, and the cache is rebuilt.
type occupancy struct {
	store   *store.Store
	changes *store.Subscription
	claims  func(*store.View, swarm.Task) *swarm.Claims // fallback for tasks without recorded claims

	mu       sync.Mutex
	cluster  *scheduler.Cluster
	nodes    []swarm.Node                                 // sorted by ID; never modified in place
	placed   map[swarm.StackName][]swarm.TaskID           // tasks that have been added to cluster
	leaving  map[swarm.StackName]map[swarm.NodeID]int     // number of replicas that are stopping, per node
	on       map[swarm.NetworkID]map[swarm.StackName]bool // stacks with addresses on each network
	uses     map[swarm.StackName]map[swarm.NetworkID]bool // inverse of on
	rolling  map[swarm.StackName]bool                     // stacks whose rollout is replacing tasks
	previews map[swarm.StackName]bool                     // preview stacks, whose tasks can be preempted

	inFlight   map[swarm.StackName]flight // rolling stacks that have tasks in flight
	inFlightOn map[swarm.NodeID]int       // number of those tasks
}

func newOccupancy(s *store.Store, claims func(*store.View, swarm.Task) *swarm.Claims) *occupancy {
	return &occupancy{store: s, changes: s.Subscribe(), claims: claims}
}

// place runs the scheduler as if the leaving tasks were already gone.
func (o *occupancy) place(wanted []scheduler.Wanted, leaving map[swarm.TaskID]bool) []scheduler.Placement {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.catchUp()
	return o.cluster.Place(wanted, slices.Sorted(maps.Keys(leaving)))
}

// placeOver is like place, but may preempt the tasks of previews. It also returns the preempted
// tasks, which must stop. Previews never preempt other tasks.
func (o *occupancy) placeOver(wanted []scheduler.Wanted, leaving map[swarm.TaskID]bool) (placements []scheduler.Placement, victims []swarm.TaskID) {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.catchUp()
	var preemptible []swarm.TaskID
	if len(wanted) > 0 && !o.previews[wanted[0].Service.Stack()] {
		for _, stack := range slices.Sorted(maps.Keys(o.previews)) {
			preemptible = append(preemptible, o.placed[stack]...)
		}
	}
	return o.cluster.PlaceOver(wanted, slices.Sorted(maps.Keys(leaving)), preemptible)
}

// allNodes returns the nodes sorted by ID. The caller must not modify them.
func (o *occupancy) allNodes() []swarm.Node {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.catchUp()
	return o.nodes
}

// stacksOn returns the sorted names of the stacks that have addresses on any of the networks.
func (o *occupancy) stacksOn(networks []swarm.NetworkID) []swarm.StackName {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.catchUp()
	names := make(map[swarm.StackName]bool)
	for _, id := range networks {
		maps.Copy(names, o.on[id])
	}
	return slices.Sorted(maps.Keys(names))
}

// hostPort finds a task outside the given stack that publishes port in host mode.
func (o *occupancy) hostPort(port swarm.Port, except swarm.StackName) (swarm.ServiceID, swarm.Node, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.catchUp()
	return o.cluster.HostPort(port, func(service swarm.ServiceID) bool { return service.Stack() == except })
}

// load returns the number of replicas on each node. Replicas that are stopping are excluded, since
// their replacements already count elsewhere.
func (o *occupancy) load() map[swarm.NodeID]int {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.catchUp()
	load := o.cluster.Load()
	for _, leaving := range o.leaving {
		for node, tasks := range leaving {
			load[node] -= tasks
		}
	}
	return load
}

// rollingBeside returns the number of other stacks that are rolling out.
func (o *occupancy) rollingBeside(stack swarm.StackName) int {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.catchUp()
	return len(o.rolling) - number(o.rolling[stack])
}

// catchUp applies the store changes since the last call. o.mu must be held.
func (o *occupancy) catchUp() {
	changed, _ := o.changes.Take()
	if changed.Empty() {
		return
	}
	view := o.store.View()
	if changed.Everything {
		o.rebuild(view)
		return
	}
	if slices.ContainsFunc(changed.Written, func(id swarm.NodeID) bool { return o.nodeChanged(view, id) }) {
		o.nodes = view.Nodes()
	}
	for _, id := range changed.Written {
		if node, exists := view.Node(id); exists {
			o.cluster.PutNode(node)
		} else {
			o.cluster.DropNode(id)
		}
	}
	for _, stack := range changed.Stacks {
		o.refreshStack(view, stack)
	}
}

// nodeChanged reports whether a node differs from its cached copy. Many writes leave a node
// unchanged.
func (o *occupancy) nodeChanged(view *store.View, id swarm.NodeID) bool {
	node, exists := view.Node(id)
	idx, known := slices.BinarySearchFunc(o.nodes, id, func(n swarm.Node, id swarm.NodeID) int { return cmp.Compare(n.ID, id) })
	return exists != known || exists && !reflect.DeepEqual(o.nodes[idx], node)
}

// rebuild reloads the whole cluster.
func (o *occupancy) rebuild(view *store.View) {
	o.cluster = new(scheduler.Cluster)
	o.placed = make(map[swarm.StackName][]swarm.TaskID)
	o.leaving = make(map[swarm.StackName]map[swarm.NodeID]int)
	o.on = make(map[swarm.NetworkID]map[swarm.StackName]bool)
	o.uses = make(map[swarm.StackName]map[swarm.NetworkID]bool)
	o.rolling = make(map[swarm.StackName]bool)
	o.previews = make(map[swarm.StackName]bool)
	o.inFlight, o.inFlightOn = make(map[swarm.StackName]flight), make(map[swarm.NodeID]int)
	o.nodes = view.Nodes()
	for _, node := range o.nodes {
		o.cluster.PutNode(node)
	}
	for _, record := range view.Stacks() {
		o.refreshStack(view, record.Name)
	}
}

// refreshStack updates the cache from the current state of one stack.
func (o *occupancy) refreshStack(view *store.View, stack swarm.StackName) {
	var placed []swarm.TaskID // sorted
	leaving := make(map[swarm.NodeID]int)
	uses := make(map[swarm.NetworkID]bool)
	for task := range view.EachTask(stack) {
		addNetworks(uses, task.Addresses)
		if holds(task) {
			o.cluster.Put(o.occupant(view, task))
			placed = append(placed, task.ID)
			if task.Desired > swarm.DesiredRun && task.Run == nil {
				leaving[task.Node]++
			}
		}
	}
	for _, endpoint := range view.EndpointsOf(stack) {
		addNetworks(uses, endpoint.VIPs)
		addNetworks(uses, endpoint.Fixed)
	}

	for _, id := range o.placed[stack] {
		if _, stays := slices.BinarySearch(placed, id); stays {
			continue
		}
		if task, exists := view.Task(id); !exists || !holds(&task) { // otherwise it now belongs to another stack
			o.cluster.Drop(id)
		}
	}
	o.placed[stack], o.leaving[stack] = placed, leaving
	if len(placed) == 0 {
		delete(o.placed, stack)
	}
	if len(leaving) == 0 {
		delete(o.leaving, stack)
	}
	o.indexNetworks(stack, uses)
	record, exists := view.Stack(stack)
	if delete(o.rolling, stack); exists && UsesRolloutSlot(record) {
		o.rolling[stack] = true
	}
	o.countInFlight(view, stack)
	if delete(o.previews, stack); record.Preview != nil {
		o.previews[stack] = true
	}
}

// indexNetworks records the networks on which a stack has addresses.
func (o *occupancy) indexNetworks(stack swarm.StackName, uses map[swarm.NetworkID]bool) {
	for id := range o.uses[stack] {
		if delete(o.on[id], stack); len(o.on[id]) == 0 {
			delete(o.on, id)
		}
	}
	for id := range uses {
		if o.on[id] == nil {
			o.on[id] = make(map[swarm.StackName]bool)
		}
		o.on[id][stack] = true
	}
	o.uses[stack] = uses
	if len(uses) == 0 {
		delete(o.uses, stack)
	}
}

func addNetworks(networks map[swarm.NetworkID]bool, addresses []swarm.Address) {
	for _, address := range addresses {
		networks[address.Network] = true
	}
}

// holds reports whether a task occupies resources on a node.
func holds(task *swarm.Task) bool { return task.Node != "" && task.Status.State.Live() }

func (o *occupancy) occupant(view *store.View, task *swarm.Task) scheduler.Occupant {
	claims := task.Claims
	if claims == nil {
		claims = o.claims(view, *task)
	}
	return scheduler.Occupant{Task: task.ID, Service: task.Service, Node: task.Node, Claims: claims, Run: task.Run != nil}
}
