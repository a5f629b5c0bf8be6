package scheduler

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Occupant is a task that already holds its node.
type Occupant struct {
	Task    swarm.TaskID
	Service swarm.ServiceID
	Node    swarm.NodeID
	Claims  *swarm.Claims // nil holds nothing; it is never changed in place
	Run     bool          // it is no replica: it has its claims, and counts for nothing else
}

// Cluster is what there is to place on: nodes, and what their tasks hold. It
// is kept up to date change by change, so that a placement costs what it needs
// and not what exists. The zero value is a cluster without nodes. It is for
// one caller at a time.
type Cluster struct {
	usage    map[swarm.NodeID]*nodeUsage // by node; also of nodes that only tasks name
	tasks    map[swarm.TaskID]*placed
	services map[swarm.ServiceID]taskCounts
	runs     taskCounts

	// During a trial: the tasks that hold a node, less those that services counts there.
	surplus map[serviceOnNode]int

	// Made by settle from the nodes alone, and from how many tasks they have.
	settled bool
	order   []*nodeUsage // the nodes by id; a node's rank is its place here
	levels  levels
	matches map[string]ranks   // nodes that take new tasks and meet these constraints and platforms
	trees   map[string]*branch // by the keys of a spread
}

// taskCounts is how many tasks of one kind each node has; never 0.
type taskCounts map[*nodeUsage]int

type serviceOnNode struct {
	service swarm.ServiceID
	node    *nodeUsage
}

// placed is an occupant and its node.
type placed struct {
	Occupant
	node *nodeUsage

	// Set during a trial only.
	released  bool // it holds no capacity
	uncounted bool // it counts neither for spread nor for load
}

// matchesKept is how many different sets of constraints are remembered.
const matchesKept = 256

// PutNode makes a node known, or known as it is now.
func (c *Cluster) PutNode(node swarm.Node) {
	r := c.usageOf(node.ID)
	if r.known && reflect.DeepEqual(r.node, node) {
		return
	}
	if !r.known {
		c.settled = false
	}
	r.node, r.known = node, true
	clear(c.matches)
	clear(c.trees)
}

// DropNode forgets a node. What tasks hold there counts again if it returns.
func (c *Cluster) DropNode(id swarm.NodeID) {
	if r := c.usage[id]; r != nil && r.known {
		r.node, r.known = swarm.Node{ID: id}, false
		c.settled = false
		c.dropUnknown(r)
	}
}

// Put writes what a task holds; it replaces what it held before.
func (c *Cluster) Put(o Occupant) {
	if old := c.tasks[o.Task]; old != nil {
		if old.Occupant == o {
			return
		}
		c.Drop(o.Task)
	}
	if c.tasks == nil {
		c.tasks = make(map[swarm.TaskID]*placed)
	}
	task := &placed{Occupant: o, node: c.usageOf(o.Node)}
	c.tasks[o.Task] = task
	c.take(task)
}

// Drop forgets a task: it holds nothing any more.
func (c *Cluster) Drop(id swarm.TaskID) {
	if task := c.tasks[id]; task != nil {
		delete(c.tasks, id)
		c.leave(task)
		c.dropUnknown(task.node)
	}
}

// Load returns how many replicas each node has.
func (c *Cluster) Load() map[swarm.NodeID]int {
	load := make(map[swarm.NodeID]int, len(c.usage))
	for id, r := range c.usage {
		if r.known {
			load[id] = r.tasks
		}
	}
	return load
}

// HostPort finds a task that holds a port of its node, and says whose it is and
// where. Tasks of services for which but holds do not count.
func (c *Cluster) HostPort(port swarm.Port, but func(swarm.ServiceID) bool) (service swarm.ServiceID, node swarm.Node, found bool) {
	for _, id := range slices.Sorted(maps.Keys(c.usage)) {
		r := c.usage[id]
		for _, held := range r.ports {
			if held.port.Excludes(port) && !but(held.service) {
				return held.service, r.node, true
			}
		}
	}
	return "", swarm.Node{}, false
}

// usageOf returns the usage of a node, which may be unknown so far.
func (c *Cluster) usageOf(id swarm.NodeID) *nodeUsage {
	if r := c.usage[id]; r != nil {
		return r
	}
	if c.usage == nil {
		c.usage = make(map[swarm.NodeID]*nodeUsage)
	}
	r := &nodeUsage{node: swarm.Node{ID: id}}
	c.usage[id] = r
	return r
}

// dropUnknown forgets what is neither a node of the cluster nor has a task.
func (c *Cluster) dropUnknown(r *nodeUsage) {
	if !r.known && r.tasks == 0 && c.runs[r] == 0 {
		delete(c.usage, r.node.ID)
	}
}

func (c *Cluster) take(task *placed) {
	task.node.take(task)
	if task.Run {
		if c.runs == nil {
			c.runs = make(taskCounts)
		}
		c.runs[task.node]++
		return
	}
	c.count(task)
}

func (c *Cluster) leave(task *placed) {
	task.node.leave(task)
	if task.Run {
		if c.runs[task.node]--; c.runs[task.node] == 0 {
			delete(c.runs, task.node)
		}
		return
	}
	c.uncount(task)
}

func (c *Cluster) count(task *placed) {
	c.move(task.node, +1)
	here := c.services[task.Service]
	if here == nil {
		if c.services == nil {
			c.services = make(map[swarm.ServiceID]taskCounts)
		}
		here = make(taskCounts)
		c.services[task.Service] = here
	}
	here[task.node]++
}

func (c *Cluster) uncount(task *placed) {
	c.move(task.node, -1)
	here := c.services[task.Service]
	switch tasks := here[task.node]; {
	case tasks > 1:
		here[task.node] = tasks - 1
	case len(here) > 1:
		delete(here, task.node)
	default:
		delete(c.services, task.Service)
	}
}

func (c *Cluster) setReleased(task *placed, released bool) {
	if task.released == released {
		return
	}
	if task.released = released; released {
		task.node.leave(task)
		c.addSurplus(task, -1)
	} else {
		task.node.take(task)
		c.addSurplus(task, +1)
	}
}

func (c *Cluster) setUncounted(task *placed, uncounted bool) {
	if task.uncounted == uncounted || task.Run {
		return
	}
	if task.uncounted = uncounted; uncounted {
		c.uncount(task)
		c.addSurplus(task, +1)
	} else {
		c.count(task)
		c.addSurplus(task, -1)
	}
}

func (c *Cluster) addSurplus(task *placed, by int) {
	if task.Run {
		return
	}
	if c.surplus == nil {
		c.surplus = make(map[serviceOnNode]int)
	}
	c.surplus[serviceOnNode{task.Service, task.node}] += by
}

// move counts a task of a node, or no longer.
func (c *Cluster) move(r *nodeUsage, by int) {
	if c.settled && r.known {
		c.levels.move(r.rank, r.tasks, r.tasks+by)
	}
	r.tasks += by
}

// settle ranks the nodes, after some came or went.
func (c *Cluster) settle() {
	if c.settled {
		return
	}
	c.order = c.order[:0]
	for _, r := range c.usage {
		if r.known {
			c.order = append(c.order, r)
		}
	}
	slices.SortFunc(c.order, func(a, b *nodeUsage) int { return cmp.Compare(a.node.ID, b.node.ID) })

	c.levels = levels{size: len(c.order)}
	for rank, r := range c.order {
		r.rank = rank
		c.levels.enter(rank, r.tasks)
	}
	c.matches, c.trees = make(map[string]ranks), make(map[string]*branch)
	c.settled = true
}
