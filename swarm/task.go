package swarm

import (
	"fmt"
	"time"
)

// A TaskState only ever grows: a task that failed is replaced, never revived.
// Gaps leave room for states of later releases.
type TaskState int

// The life of a task, in order.
const (
	TaskNew       TaskState = 0   // wanted, not yet placed on a node
	TaskAssigned  TaskState = 10  // placed; the node has not answered yet
	TaskPreparing TaskState = 20  // image, volumes and addresses on their way
	TaskPrepared  TaskState = 30  // could start at once
	TaskStarting  TaskState = 40  // the container runs; its health check has not passed yet
	TaskHealthy   TaskState = 50  // the container runs; its health check passes, or it has none
	TaskComplete  TaskState = 60  // ended by itself with exit code 0
	TaskStopped   TaskState = 70  // ended because it was asked to
	TaskFailed    TaskState = 80  // ended by itself, or turned unhealthy
	TaskRejected  TaskState = 90  // could not be prepared or started on this node
	TaskLost      TaskState = 100 // its node is gone for good
)

var taskStateNames = map[TaskState]string{
	TaskNew: "new", TaskAssigned: "assigned", TaskPreparing: "preparing", TaskPrepared: "prepared",
	TaskStarting: "starting", TaskHealthy: "healthy", TaskComplete: "complete", TaskStopped: "stopped",
	TaskFailed: "failed", TaskRejected: "rejected", TaskLost: "lost",
}

// Live reports whether the task holds, or will hold, a container.
func (s TaskState) Live() bool { return s < TaskComplete }

// Running reports whether the task's container runs.
func (s TaskState) Running() bool { return s == TaskStarting || s == TaskHealthy }

// String is the state in the words of `gitswarm ps`.
func (s TaskState) String() string {
	if name, ok := taskStateNames[s]; ok {
		return name
	}
	return fmt.Sprintf("state %d", int(s))
}

// MarshalText is String, so that JSON shows the word.
func (s TaskState) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads what MarshalText wrote.
func (s *TaskState) UnmarshalText(text []byte) error {
	for state, name := range taskStateNames {
		if name == string(text) {
			*s = state
			return nil
		}
	}
	return fmt.Errorf("task state %q is unknown", text)
}

// Desired is what a node is asked to do with a task. It only ever grows.
type Desired int

// What a node may be asked, in order.
const (
	DesiredPrepare Desired = 10 // fetch all it needs, start nothing
	DesiredRun     Desired = 20 // run it; a job's task ends by itself
	DesiredDrain   Desired = 30 // keep it running, out of every load balancer
	DesiredStop    Desired = 40 // stop it, keep its log
	DesiredRemove  Desired = 50 // stop it and remove every trace
)

var desiredNames = map[Desired]string{
	DesiredPrepare: "prepare", DesiredRun: "run", DesiredDrain: "drain", DesiredStop: "stop", DesiredRemove: "remove",
}

// String is the word of `gitswarm ps`.
func (d Desired) String() string {
	if name, ok := desiredNames[d]; ok {
		return name
	}
	return fmt.Sprintf("desired %d", int(d))
}

// MarshalText is String, so that JSON shows the word.
func (d Desired) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText reads what MarshalText wrote.
func (d *Desired) UnmarshalText(text []byte) error {
	for desired, name := range desiredNames {
		if name == string(text) {
			*d = desired
			return nil
		}
	}
	return fmt.Errorf("desired state %q is unknown", text)
}

// Task is one container of one Service, for one life. It never moves to
// another node. The reconciler writes Desired and NotBefore, the scheduler
// Node, the allocator Addresses, the task's agent Status.
type Task struct {
	ID         TaskID     `cbor:"1,keyasint,omitempty"`
	Service    ServiceID  `cbor:"2,keyasint,omitempty"`
	Slot       int        `cbor:"3,keyasint,omitempty"` // its number among the replicas, from 1; 0 with one task on each node
	Node       NodeID     `cbor:"4,keyasint,omitempty"`
	Spec       Digest     `cbor:"5,keyasint,omitempty"`  // blob: TaskSpec
	Generation uint64     `cbor:"6,keyasint,omitempty"`  // of the service's `restart`s, see StackRecord
	Revision   Revision   `cbor:"7,keyasint,omitempty"`  // the commit that brought Spec
	Rollout    uint64     `cbor:"8,keyasint,omitempty"`  // the rollout that created it, or 0: a restart outside of one
	Replaces   TaskID     `cbor:"9,keyasint,omitempty"`  // the task that it replaces
	Job        bool       `cbor:"10,keyasint,omitempty"` // it is meant to end
	Desired    Desired    `cbor:"11,keyasint,omitempty"`
	NotBefore  time.Time  `cbor:"12,keyasint,omitzero"` // when it may run at the earliest (restart delay)
	Created    time.Time  `cbor:"13,keyasint,omitzero"`
	Touched    time.Time  `cbor:"14,keyasint,omitzero"` // when it was first asked to run; the rollout's deadline counts from here
	Addresses  []Address  `cbor:"15,keyasint,omitempty"`
	Status     TaskStatus `cbor:"16,keyasint,omitempty"`
	Excused    string     `cbor:"17,keyasint,omitempty"` // why its end never counts as a failure: "node lost", "stopped by operator"
	DesiredAt  time.Time  `cbor:"18,keyasint,omitzero"`  // when Desired was last raised
	Claims     *Claims    `cbor:"19,keyasint,omitempty"` // what it holds of Node; nil only of a task that an older build placed

	// NoRoom says why no node had room for both this task and the one that it
	// replaces, which therefore stops first, whatever the service's order.
	NoRoom string `cbor:"60,keyasint,omitempty"`

	Reload *Reload `cbor:"140,keyasint,omitempty"` // nil if it never took new contents of its files

	Run *Run `cbor:"131,keyasint,omitempty"` // nil of a replica

	// Exclusive marks a task that must be the only writer of its replica's data, see
	// Service.WritesAlone. Its node does not start it while another writer runs.
	Exclusive bool `cbor:"150,keyasint,omitempty"`
	// DataPaths is Service.DataPaths. The task's node does not start it while another stack runs the
	// same application on that data.
	DataPaths []string `cbor:"151,keyasint,omitempty" json:",omitempty"`
	// DataNode has the host directories that the replica wrote. Any other node starts the task only if
	// it has files there too, as it does on a shared mount.
	DataNode NodeID `cbor:"152,keyasint,omitempty" json:",omitempty"`
	// DataChange is a change that was made there. A node that still has the replica's earlier files must have it too.
	DataChange DirectoryChange `cbor:"376,keyasint,omitzero" json:",omitzero"`

	// Implicit has the replica's implicit volumes, by ID. It is set once the task has a node that supports them.
	Implicit []Mount `cbor:"400,keyasint,omitempty" json:",omitempty"`

	// Lineage is the first of the replica's tasks on this node, whose scratch volumes this task takes over.
	// It is empty if the task starts with new ones.
	Lineage TaskID `cbor:"320,keyasint,omitempty" json:",omitempty"`
	// ExclusiveLineage is set if the node must not start the task while another one of its lineage runs,
	// see Service.WritesImplicitVolumeAlone.
	ExclusiveLineage bool `cbor:"321,keyasint,omitempty" json:",omitempty"`
	// LineageMove is only in tasks that release 0.5.0 has stored. One that still waits is replaced.
	LineageMove *LineageMove `cbor:"322,keyasint,omitempty" json:",omitempty"`

	// Restarts is how often restart_policy has restarted the replica since it was last deployed.
	Restarts int `cbor:"330,keyasint,omitempty" json:",omitempty"`
}

// Claims is what a task holds of its node until it has ended, whatever becomes
// of the content that asked for it.
type Claims struct {
	Resources Resources `cbor:"1,keyasint,omitempty"` // reserved; each of Generic names the pieces it was given, where the node's have names
	Ports     []Port    `cbor:"2,keyasint,omitempty"` // of the host
}

// Replica returns what a task and its successor share.
func (t Task) Replica() Replica {
	replica := Replica{Service: t.Service, Slot: t.Slot}
	if t.Slot == 0 {
		replica.Node = t.Node
	}
	return replica
}

// ObservedState is the state that users see. What a node last reported says nothing once the
// node is down or gone, so a live task there is "unknown".
func (t Task) ObservedState(nodeUp bool) string {
	switch {
	case t.Node != "" && t.Status.State.Live() && !nodeUp:
		return "unknown"
	case t.Status.State == TaskHealthy && t.Status.Unready:
		return TaskStarting.String()
	}
	return t.Status.State.String()
}

// Seat is the former name of Replica.
//
// Deprecated: use Replica.
func (t Task) Seat() Replica { return t.Replica() }

// Replica is a slot of a replicated service, or the node of a global one. Its tasks
// follow one another.
type Replica struct {
	Service ServiceID
	Slot    int
	Node    NodeID // set where Slot is 0
}

// Seat is the former name of Replica.
//
// Deprecated: use Replica.
type Seat = Replica

// Address is a task's place on a network.
type Address struct {
	Network NetworkID `cbor:"1,keyasint,omitempty"`
	IP      string    `cbor:"2,keyasint,omitempty"`
	IP6     string    `cbor:"3,keyasint,omitempty"` // of IPv6, where it is fixed; see IPv6.Address
}

// Entrance is the address at which a task takes connections from outside of its
// networks, and where its default route begins: the first, by network, that is
// not on an internal one, or else the first.
func Entrance(addresses []Address, internal func(NetworkID) bool) (entrance Address, found bool) {
	better := func(a, b Address) bool {
		if within, other := internal(a.Network), internal(b.Network); within != other {
			return other
		}
		return a.Network < b.Network
	}
	for _, address := range addresses {
		if !found || better(address, entrance) {
			entrance, found = address, true
		}
	}
	return entrance, found
}

// TaskStatus is what the task's node last said of it. Times are the manager's.
type TaskStatus struct {
	State   TaskState `cbor:"1,keyasint,omitempty"`
	Since   time.Time `cbor:"2,keyasint,omitzero"`   // when State was entered
	Started time.Time `cbor:"3,keyasint,omitzero"`   // when TaskStarting was entered
	Healthy time.Time `cbor:"4,keyasint,omitzero"`   // when TaskHealthy was entered
	Exit    *int      `cbor:"5,keyasint,omitempty"`  // the container's exit code, once it ended
	Message string    `cbor:"6,keyasint,omitempty"`  // "exited 1 after 2s", "pulling 61%"
	Cause   Cause     `cbor:"7,keyasint,omitempty"`  // who is to blame for TaskFailed or TaskRejected
	Pulled  int       `cbor:"8,keyasint,omitempty"`  // percent, while the image is pulled
	OOM     bool      `cbor:"9,keyasint,omitempty"`  // the kernel ended it for lack of memory
	Drained bool      `cbor:"10,keyasint,omitempty"` // DesiredDrain has reached every load balancer

	Reloads  uint64    `cbor:"140,keyasint,omitempty"` // the number of the last Reload that it has done, and is healthy since
	Reloaded time.Time `cbor:"141,keyasint,omitzero"`  // when Reloads last grew

	OOMKills int `cbor:"190,keyasint,omitempty"` // processes that the OOM killer ended while the container kept running

	LastOOMKill time.Time `cbor:"330,keyasint,omitzero" json:",omitzero"` // when the leader saw OOMKills grow

	Output string `cbor:"240,keyasint,omitempty"` // of a pre_start task that has ended; at most MaxPreStartOutput bytes

	// Unready is set while a task in TaskHealthy cannot serve: its node rebooted, and the new
	// container is not healthy yet. State cannot express that, because it only grows.
	Unready bool `cbor:"150,keyasint,omitempty"`

	// Incomplete is a directory in the running container whose data may be incomplete, because the
	// container that first filled it ended before it served.
	Incomplete string `cbor:"360,keyasint,omitempty" json:",omitempty"`

	// MissingDirectory is the target of a bind mount whose host directory has lost its files. The node
	// creates no container until they are back or abandoned.
	MissingDirectory string `cbor:"365,keyasint,omitempty" json:",omitempty"`
	// EmptyMounts has bit i set if the node has never seen a file in the host directory of the spec's i-th mount.
	EmptyMounts uint64 `cbor:"366,keyasint,omitempty" json:",omitempty"`
	// StartedEmpty has bit i set if that directory had no files when the container was created.
	StartedEmpty uint64 `cbor:"367,keyasint,omitempty" json:",omitempty"`
	// DataChange is the first change of a data directory that the node saw while the container ran.
	DataChange DirectoryChange `cbor:"376,keyasint,omitzero" json:",omitzero"`

	Stray StrayData `cbor:"361,keyasint,omitzero" json:",omitzero"` // reported only with Startup.Protected

	Hidden HiddenFile `cbor:"450,keyasint,omitzero" json:",omitzero"`

	// Closed is reported for a healthy task, and for one that is starting only because it does not listen.
	Closed ClosedPorts `cbor:"500,keyasint,omitzero" json:",omitzero"`

	Writes Writes `cbor:"400,keyasint,omitzero" json:",omitzero"` // the only field that may change after the task has ended
}

// StrayData is a database that a container keeps in its writable layer.
type StrayData struct {
	Path     string `cbor:"1,keyasint,omitempty"` // in the container; empty if there is no such data
	Layer    bool   `cbor:"2,keyasint,omitempty"` // unset in the reports of release 0.5.0 about anonymous volumes
	Database bool   `cbor:"3,keyasint,omitempty"` // likewise
	Only     bool   `cbor:"4,keyasint,omitempty"` // the container's volumes have no files
}

// LineageMove is how release 0.5.0 recorded that a task waited for anonymous volumes from another node.
type LineageMove struct {
	From  NodeID `cbor:"1,keyasint,omitempty"`
	Stage int    `cbor:"2,keyasint,omitempty"` // only grows
	Size  int64  `cbor:"3,keyasint,omitempty"`
}

// AwaitsLineage reports whether the task's LineageMove has not ended.
func (t *Task) AwaitsLineage() bool {
	const ended = 20
	return t.LineageMove != nil && t.LineageMove.Stage < ended && t.Status.State.Live() && t.Desired <= DesiredRun
}

// DirectoryChange is a change in the host directory of a bind mount.
type DirectoryChange struct {
	Target string `cbor:"1,keyasint,omitempty"` // of the mount
	Time   int64  `cbor:"2,keyasint,omitempty"` // as the file system has recorded it, in Unix nanoseconds
}

// Cause says who is to blame for a failure. What the content caused is
// quarantined; what the environment caused is tried again when it changes.
type Cause string

// The causes of failure.
const (
	CauseContent     Cause = "content"
	CauseEnvironment Cause = "environment"
)
