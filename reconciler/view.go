package reconciler

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/swarm"
)

// View is one stack, whole, at one raft index.
type View struct {
	Record    swarm.StackRecord
	Accepted  *swarm.Stack // content of Record.Accepted; nil while the stack is removed
	Healthy   *swarm.Stack // content of Record.Healthy; nil before the first
	Tasks     []swarm.Task // all of the stack's, ended ones included
	Nodes     []swarm.Node // all of the cluster's: a task on any other is lost
	Obstacles []string     // why the accepted content cannot work now; looked at while nothing was touched
	Lent      bool         // other stacks have tasks on its networks, which would go with it
	Chance    uint64       // seeds the ids of new tasks

	PreStart []swarm.Task // the tasks of pre_start steps, which are not in Tasks

	// Latecomers are the tasks that lack a path of the repository which has become a volume since they were created.
	Latecomers map[swarm.TaskID]bool

	// Specs are those of tasks that neither content has any more, by digest; of
	// services with OnChange, and of single writers that are removed.
	Specs map[swarm.Digest]*swarm.TaskSpec

	// Load is how many tasks of all stacks stay on each node; nil where nobody
	// counted. Only a rebalance looks at it.
	Load map[swarm.NodeID]int

	// HasRoom reports whether the scheduler would accept a replica on a node. If it is nil, every node
	// has room. Only a rebalance asks.
	HasRoom func(service *swarm.Service, slot int, node swarm.NodeID) bool

	// Settling has the times at which nodes that have only just begun to take tasks count as stable.
	Settling map[swarm.NodeID]time.Time

	// Crowded says, of new tasks that no node has room for, why: each would have
	// room if the one that it replaces were gone.
	Crowded map[swarm.TaskID]string

	// Previous is the content that Accepted would replace. Diff compares with it while
	// the stack has no healthy content.
	Previous *swarm.Stack

	// Precopying are the tasks whose volumes are being copied to another node while they run.
	// A drain leaves them alone, because the move stops them.
	Precopying map[swarm.TaskID]bool

	// LockHolders maps each x-gitswarm.leader_lock that is held to the task that holds it.
	LockHolders map[string]swarm.TaskID

	// Revoked are the services whose healthy version policy no longer allows. A stack that is started
	// again does not bring that version back for a canary.
	Revoked []string

	// Barred means that Obstacles also hold a rollout that took over the replicas of a superseded one.
	Barred bool

	Handovers Handovers

	// Halted are the services that must not run, because a restore is exchanging their data.
	Halted []string

	Versions DataVersions

	// Planned has, for a plan, the contents that the same commit gives other stacks; nil for one that it removes.
	Planned map[swarm.StackName]*swarm.Stack

	History int // ended tasks kept for a slot; 5 unless set

	Settings swarm.ClusterSettings
	Recovery swarm.SiteRecovery // zero unless the cluster was restored from a backup target

	Traffic       map[string]swarm.TrafficReport // latest request counts of the rollout's analyses, by service
	Unreachable   map[swarm.NodeID]bool          // nodes that did not respond to the query for Traffic
	OlderManagers bool                           // a manager cannot store analyses yet

	// Responses has the results of the previous Decision.Watch, by service. If it is nil, nothing is verified.
	Responses map[string]observation.Result
}

const (
	drainPatience   = 2 * time.Second  // a task that its load balancers do not let go of is stopped after this
	stopPatience    = 60 * time.Second // beyond its grace period: then its successor starts anyway
	defaultGrace    = 10 * time.Second
	environmentWait = 5 * time.Minute // between two rollouts of content that the environment failed
	historyLimit    = 5               // View.History unless set
	rolloutLimit    = 10              // ended tasks kept for a slot while a rollout runs, at least
	attemptsLimit   = 100             // ended tasks kept for a slot, whatever max_attempts asks
	replicasLimit   = 100_000         // a record that asks for more is corrupt
)

// task is a swarm.Task and what its node's state makes of it.
type task struct {
	swarm.Task
	replica   *replica
	lost      bool   // its node is down, or no longer of the cluster: nothing of it can be waited for
	unwelcome string // why its node may not keep it, or empty
}

// live reports whether the task holds, or will hold, a container that the
// cluster can reach.
func (t *task) live() bool { return t.Status.State.Live() && !t.lost }

// holding reports whether the task is live and was not asked to go, welcome on
// its node or not.
func (t *task) holding() bool {
	return t.live() && t.Desired <= swarm.DesiredRun && t.Excused == ""
}

// staying reports whether the task is live and nobody wants it to go.
func (t *task) staying() bool { return t.holding() && t.unwelcome == "" }

// healthy reports whether the task serves.
func (t *task) healthy() bool { return t.live() && t.Status.State == swarm.TaskHealthy }

// asked reports whether the task goes because the reconciler asked it to.
func (t *task) asked() bool { return t.Desired > swarm.DesiredRun && t.Excused == "" }

// began reports whether the task was asked to run, whatever came of it.
func (t *task) began() bool {
	return !t.Touched.IsZero() || t.Desired == swarm.DesiredRun || !t.Status.Started.IsZero()
}

// unplaced reports whether no node has room for the task, or not the one whose
// place it would take: then it was refused, and never held anything there.
func (t *task) unplaced() bool {
	return t.Status.Message != "" && (t.Node == "" && t.Status.State == swarm.TaskNew || t.Status.State == swarm.TaskRejected && t.Claims == nil)
}

// obsolete reports whether the task has no node yet and its definition was superseded. It cannot be
// scheduled, because its volumes and constraints are no longer known.
func (t *task) obsolete() bool {
	sv := t.replica.service
	defines := func(def *swarm.Service) bool { return def != nil && def.Spec == t.Spec }
	return t.Node == "" && !defines(sv.want) && !defines(sv.to) && !defines(sv.from)
}

// environment reports whether the task ended, and its content is not to blame.
func (t *task) environment() bool {
	ended := t.Status.State == swarm.TaskFailed || t.Status.State == swarm.TaskRejected
	return ended && t.Status.Cause == swarm.CauseEnvironment
}

// replica is a slot, or the node of a global service, with all its tasks that are
// remembered.
type replica struct {
	service *service
	slot    int
	node    swarm.NodeID
	tasks   []*task // oldest first
	late    bool    // its node joined after the rollout began: it never fails the revision

	groups []*quorumGroup // those that lose a member when it stops
}

// name is the replica in the words of people.
func (st *replica) name() string {
	if st.slot == 0 && st.node != "" {
		return st.service.name + "@" + string(st.node)
	}
	return swarm.SlotName(st.service.name, st.slot)
}

// newest returns the last task of the replica for which ok holds, or nil.
func (st *replica) newest(ok func(*task) bool) *task {
	for _, t := range slices.Backward(st.tasks) {
		if ok(t) {
			return t
		}
	}
	return nil
}

// any reports whether ok holds for a task of the replica.
func (st *replica) any(ok func(*task) bool) bool { return st.newest(ok) != nil }

// occupied reports whether the replica counts as taken: it has tasks that were
// not asked to leave without a trace.
func (st *replica) occupied() bool {
	return st.any(func(t *task) bool { return t.Desired < swarm.DesiredRemove })
}

// byAge orders tasks of one replica: a task comes after the one it replaces.
func byAge(a, b *task) int {
	if c := a.Created.Compare(b.Created); c != 0 {
		return c
	}
	switch {
	case a.Replaces == b.ID:
		return 1
	case b.Replaces == a.ID:
		return -1
	}
	return cmp.Compare(a.ID, b.ID)
}

// service is one service of the stack as one step sees it.
type service struct {
	name       string
	from       *swarm.Service // of the healthy content; nil if it has none
	to         *swarm.Service // of the rollout's target; nil if it has none
	want       *swarm.Service // what it must be now; nil if it must go
	back       bool           // it is rolling back: want is from
	ends       bool           // its tasks are meant to end
	generation uint64         // of the restarts that operators asked for
	replicas   []*replica     // that must be filled
	kept       []*replica     // of nodes that take nothing new now: left as they are
	extra      []*replica     // that must go
	moves      int            // replicas that are on their way to another node, see evict.go
	inQuorum   bool           // its replicas are members of a quorum group, or own the namespaces of members
}

// all returns every replica.
func (sv *service) all() []*replica { return slices.Concat(sv.replicas, sv.kept, sv.extra) }

// goal is what a replica of the service must run.
func (sv *service) goal() target {
	return target{def: sv.want, generation: sv.generation, ends: sv.ends}
}

// changed reports whether the rollout brings the service a new spec.
func (sv *service) changed() bool {
	return sv.to != nil && (sv.from == nil || sv.from.Spec != sv.to.Spec || sv.from.Mode.Job() != sv.to.Mode.Job())
}

// policy is the policy that the service rolls by.
func (sv *service) policy() swarm.RolloutPolicy {
	switch {
	case sv.want == nil:
		return swarm.RolloutPolicy{}
	case sv.back:
		return sv.want.Rollback
	}
	return sv.want.Update
}

// target is what one replica is tended towards.
type target struct {
	def        *swarm.Service
	generation uint64
	ends       bool // a task of it is meant to end
	anywhere   bool // its node is not held against a task
	byOperator bool // a new task of it does not begin the rollout
}
