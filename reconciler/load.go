package reconciler

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// A situation is what a step looks at: the stack's services, replicas and tasks, as
// they are and as the rollout wants them.
type situation struct {
	view     View
	now      time.Time
	rollout  swarm.Rollout // as it will be
	nodes    []swarm.Node  // by id
	tasks    []*task       // by id; copies
	preStart []*task       // oldest first; copies
	known    map[swarm.TaskID]bool
	services []*service                                     // by name
	refuge   bool                                           // a node takes new tasks: where none does, no task is given up for lost
	edges    map[*swarm.Stack]map[string][]swarm.Dependency // see dependencies

	quorums []*quorumGroup // by name

	unverified []pendingVerification // by service; see verify

	leavesWorkTree bool // see mayRunWorkTree

	spreadOnly bool // a rebalance moves no replica only to even out the load; see Moves
}

// A comparison says where tasks differ from what is wanted, and which of them may
// do for it.
type comparison struct{ situation }

// A judgement says how tasks do over time: whether they are proven, late or failed.
// It notes when time alone may change its answers.
type judgement struct {
	comparison
	askAt time.Time // zero means never
}

// changes are what was decided of tasks so far. A desire is written into the task at
// once, so that later lines see it.
type changes struct {
	judgement
	desires  map[swarm.TaskID]*swarm.Desire
	decision swarm.Decision
	created  int
}

// step is one call of Advance: the way of the rollout. Each type that it is made of
// knows those above it alone.
type step struct{ changes }

func newStep(view View, now time.Time) *step {
	s := new(step)
	s.situation = situation{
		view: view, now: now, rollout: cloneRollout(view.Record.Rollout),
		nodes: sortedNodes(view.Nodes),
		known: make(map[swarm.TaskID]bool, len(view.Tasks)),
		edges: make(map[*swarm.Stack]map[string][]swarm.Dependency),
	}
	s.desires = make(map[swarm.TaskID]*swarm.Desire)
	s.leavesWorkTree = mayRunWorkTree(view)
	s.refuge = slices.ContainsFunc(s.nodes, func(n swarm.Node) bool { return takes(&n) })

	for _, t := range view.Tasks {
		s.known[t.ID] = true
		s.tasks = append(s.tasks, s.observe(t))
	}
	slices.SortFunc(s.tasks, func(a, b *task) int { return cmp.Compare(a.ID, b.ID) })
	for _, t := range view.PreStart {
		s.known[t.ID] = true
		s.preStart = append(s.preStart, s.observeStep(t))
	}
	slices.SortFunc(s.preStart, byAge)

	s.load()
	return s
}

func sortedNodes(nodes []swarm.Node) []swarm.Node {
	for i := range nodes[min(1, len(nodes)):] {
		if nodes[i].ID > nodes[i+1].ID {
			return slices.SortedFunc(slices.Values(nodes), func(a, b swarm.Node) int { return cmp.Compare(a.ID, b.ID) })
		}
	}
	return nodes
}

// node returns a node of the cluster, or nil.
func (s *situation) node(id swarm.NodeID) *swarm.Node {
	at := sort.Search(len(s.nodes), func(i int) bool { return s.nodes[i].ID >= id })
	if at == len(s.nodes) || s.nodes[at].ID != id {
		return nil
	}
	return &s.nodes[at]
}

func cloneRollout(r swarm.Rollout) swarm.Rollout {
	r.Failed, r.Dirty, r.Jobs = maps.Clone(r.Failed), maps.Clone(r.Dirty), maps.Clone(r.Jobs)
	r.Groups, r.Analyses = slices.Clone(r.Groups), slices.Clone(r.Analyses)
	r.PreStart, r.Completed = slices.Clone(r.PreStart), slices.Clone(r.Completed)
	r.Verifications = slices.Clone(r.Verifications)
	return r
}

// observe says what a task's node makes of it.
func (s *situation) observe(t swarm.Task) *task {
	seen := &task{Task: t}
	s.blameRecovery(seen)
	if t.Node == "" {
		return seen
	}
	node := s.node(t.Node)
	seen.lost = node == nil || node.State == swarm.NodeDown && s.refuge
	return seen
}

// load arranges the services around the rollout as it now is.
func (s *situation) load() {
	from, to := s.view.Healthy, s.content(s.rollout.To)
	names := make(map[string]bool)
	for _, stack := range []*swarm.Stack{from, to} {
		if stack != nil {
			for _, service := range stack.WithoutPreStart().Services {
				names[service.Name] = true
			}
		}
	}
	tasks := make(map[string][]*task)
	for _, t := range s.tasks {
		name := t.Service.Name()
		names[name] = true
		tasks[name] = append(tasks[name], t)
	}

	s.services = nil
	for _, name := range slices.Sorted(maps.Keys(names)) {
		sv := &service{name: name, from: find(from, name), to: find(to, name)}
		sv.generation = s.view.Record.Generation[name]
		s.setWanted(sv)
		s.sortTasks(sv, tasks[name])
		s.services = append(s.services, sv)
	}
	s.loadGroups()
}

// content returns the stack that was rendered so, if the view has it.
func (s *situation) content(r swarm.Rendered) *swarm.Stack {
	switch {
	case r.Content == "":
		return nil
	case r.Content == s.view.Record.Accepted.Content:
		return s.view.Accepted
	case r.Content == s.view.Record.Healthy.Content:
		return s.view.Healthy
	}
	return nil
}

func find(stack *swarm.Stack, name string) *swarm.Service {
	if service, ok := stack.Service(name); ok {
		return &service
	}
	return nil
}

// setWanted says what a service must be in the rollout's phase.
func (s *situation) setWanted(sv *service) {
	switch s.rollout.Phase {
	case swarm.PhaseHealthy, swarm.PhaseRolledBack:
		sv.want = sv.from
	case swarm.PhaseRollingBack, swarm.PhaseFailed:
		sv.back = s.goesBack(sv) && !s.rollout.Turned.IsZero()
		sv.want = sv.to
		if sv.back {
			sv.want = sv.from
		}
	default:
		sv.want = sv.to
	}
	if sv.want == nil && sv.from != nil && sv.from.Quorum != "" && s.content(s.rollout.To) == nil {
		sv.want = sv.from // the target was superseded during a suspension: no member is known to leave
	}
	sv.ends = s.ends(sv)
}

// sortTasks sorts a service's tasks by replica.
func (s *situation) sortTasks(sv *service, tasks []*task) {
	replicas := make(map[swarm.Replica]*replica)
	for _, t := range tasks {
		key := t.Replica()
		if replicas[key] == nil {
			replicas[key] = &replica{service: sv, slot: key.Slot, node: key.Node}
		}
		replicas[key].tasks = append(replicas[key].tasks, t)
		t.replica, t.unwelcome = replicas[key], s.unwelcome(sv, t)
	}
	for _, st := range replicas {
		slices.SortFunc(st.tasks, byAge)
	}

	switch {
	case sv.want != nil && sv.want.Mode.PerNode():
		s.replicasByNode(sv, replicas)
	case sv.want != nil:
		s.replicasBySlot(sv, replicas)
	}
	sv.extra = slices.SortedFunc(maps.Values(replicas), byReplica)
	sv.moves = sv.moving()
}

func byReplica(a, b *replica) int {
	return cmp.Or(cmp.Compare(a.slot, b.slot), cmp.Compare(a.node, b.node))
}

// replicasByNode takes from replicas those of nodes that fit; a node that is ready and
// active must have one.
func (s *situation) replicasByNode(sv *service, replicas map[swarm.Replica]*replica) {
	for i := range s.nodes {
		node, id := &s.nodes[i], s.nodes[i].ID
		if !Fits(sv.want, node) {
			continue
		}
		key := swarm.Replica{Service: swarm.NewServiceID(s.view.Record.Name, sv.name), Node: id}
		st, taken := replicas[key]
		delete(replicas, key)
		if !taken {
			st = &replica{service: sv, node: id}
		}
		st.late = !s.rollout.Began.IsZero() && node.Joined.After(s.rollout.Began)

		if takes(node) {
			sv.replicas = append(sv.replicas, st)
		} else if taken {
			sv.kept = append(sv.kept, st)
		}
	}
}

// replicasBySlot takes from replicas as many as are wanted, by the order of
// keptFirst; what is missing gets the lowest free numbers.
func (s *situation) replicasBySlot(sv *service, replicas map[swarm.Replica]*replica) {
	wanted, _ := s.view.Record.ReplicasOf(sv.want)
	if s.view.Record.IsIdle() && !sv.ends { // a job that had run would run again
		wanted = 0
	}
	wanted = min(max(wanted, 0), replicasLimit)

	var taken []*replica
	for _, st := range replicas {
		if st.slot > 0 && st.occupied() {
			taken = append(taken, st)
		}
	}
	if len(taken) > wanted {
		taken = s.keptFirst(sv, taken)[:wanted]
	}

	used := make(map[int]bool)
	for _, st := range taken {
		used[st.slot] = true
	}
	for slot := 1; len(taken) < wanted; slot++ {
		if !used[slot] {
			taken = append(taken, s.slot(sv, replicas, slot))
		}
	}
	for _, st := range taken {
		delete(replicas, swarm.Replica{Service: swarm.NewServiceID(s.view.Record.Name, sv.name), Slot: st.slot})
	}
	slices.SortFunc(taken, byReplica)
	sv.replicas = taken
}

func (s *situation) slot(sv *service, replicas map[swarm.Replica]*replica, slot int) *replica {
	key := swarm.Replica{Service: swarm.NewServiceID(s.view.Record.Name, sv.name), Slot: slot}
	if st, ok := replicas[key]; ok {
		return st
	}
	return &replica{service: sv, slot: slot}
}
