package costs

// The operations that are measured, which are the columns of budgets.
const (
	start   = iota // one more replica, on an overlay network, from an image that the node has
	replace        // a stop-first rolling update of one replica, whose old container stays in the task history
	remove         // one replica fewer, with its container and snapshot
	idle           // one minute with two containers and a polled repository
	plan           // `plan --against` of a new branch that changes one line
	probe          // one of a container's frequent health checks, whose parent process stays in the container
)

var operationNames = [...]string{
	"one container start", "one replaced replica", "one removed replica", "an idle minute", "one branch plan", "one health check probe",
}

// budgets has the most that each operation may cost on a single manager. A lower count passes: when a
// change saves something, lower the budget to the count that `make test-costs` prints.
//
// A budget must hold at any load. It equals the count, so that one more fails, except for saves of
// the assignment. The agent batches those for 200 ms, so their budget is the count without any batching.
//
// Netlink messages and allocations have no such bound, so they have about 50% to spare on a slow machine.
// So do the bytes of a plan, which depend on how git compresses its commit.
var budgets = [numCounters][len(operationNames)]float64{
	//                start, replace, remove, idle, plan, probe
	raftDecisions:    {1, 5, 3, 0, 0, 0},
	raftStatuses:     {1, 4, 2, 0, 0, 0},
	raftOther:        {3, 2, 3, 1, 0, 0},
	assignmentSaves:  {2, 6, 4, 0, 0, 0},
	fsyncsRaft:       {0, 0, 0, 0, 0, 0},
	fsyncsAssignment: {0, 0, 0, 0, 0, 0},
	fsyncsContainerd: {9, 9, 20, 0, 0, 0},
	fsyncsOther:      {0, 0, 1, 0, 13, 0},
	processes:        {3, 5, 2, 0, 1, 1},
	netlinkMessages:  {170, 280, 130, 290, 20, 2},
	allocations:      {70_000, 135_000, 75_000, 100_000, 20_000, 1_500},
	gitCacheBytes:    {0, 0, 0, 0, 3_000, 0},
}

// A counter is a row of budgets.
type counter int

const (
	raftDecisions counter = iota
	raftStatuses
	raftOther
	assignmentSaves
	fsyncsRaft
	fsyncsAssignment
	fsyncsContainerd
	fsyncsOther
	processes
	netlinkMessages
	allocations
	gitCacheBytes
	numCounters
)

func (c counter) String() string {
	return [numCounters]string{
		raftDecisions:    "Raft entries (decisions)",
		raftStatuses:     "Raft entries (task statuses)",
		raftOther:        "Raft entries (other)",
		assignmentSaves:  "saves of the assignment",
		fsyncsRaft:       "fsyncs (Raft, beyond one per entry)",
		fsyncsAssignment: "fsyncs (agent, beyond one per save)",
		fsyncsContainerd: "fsyncs (containerd)",
		fsyncsOther:      "fsyncs (other files)",
		processes:        "processes started",
		netlinkMessages:  "netlink messages sent",
		allocations:      "heap allocations in the daemon",
		gitCacheBytes:    "bytes added to the git cache",
	}[c]
}

// continuous reports whether timers add to the counter every few seconds.
func (c counter) continuous() bool { return c == netlinkMessages || c == allocations }
