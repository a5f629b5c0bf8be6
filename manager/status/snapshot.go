// Package status decides how the cluster is: what the page of `gitswarm status`
// says, how a wait ends, and what operators see of tasks, nodes, volumes, networks
// and the paths between services. The API, exit codes, events and metrics use it. It
// takes a snapshot of the cluster and the time, and reads nothing else.
package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/removal"
	"github.com/gitswarm/gitswarm/swarm"
)

// Snapshot is all that the pages for people are computed from.
type Snapshot struct {
	Now       time.Time
	Index     uint64
	Sources   []swarm.Source
	Stacks    []swarm.StackRecord
	Tasks     map[swarm.StackName][]swarm.Task
	Nodes     []swarm.Node
	Members   []Member                                         // the managers as the leader knows them; nil for any other
	Ports     map[swarm.ServiceID][]swarm.Port                 // published, as allocated
	IPv6      map[swarm.NetworkID]swarm.IPv6                   // of the networks that have it
	Networks  []swarm.AllocatedNetwork                         // for pages about networks
	Endpoints []swarm.Endpoint                                 // likewise
	Backups   []swarm.Backup                                   // of volumes, by volume and age
	Content   func(swarm.Digest) (stack *swarm.Stack, ok bool) // rendered stacks
	Tag       func(image string) (now swarm.Digest, ok bool)   // what its registry said last; nil where nobody asked one
	Hosts     func(swarm.ServiceID, []swarm.Route) error       // why a service can't have the host names of routes; nil where nobody asked

	Volumes []swarm.KeptVolume                                          // by id and node
	NextRun func(line, zone string, after time.Time) (time.Time, error) // of a cron schedule; without it no run is overdue

	NextWindow func(*swarm.DeployRules) time.Time // zero while a deployment window is open; optional

	VolumeNames []swarm.VolumeName // of volumes that were renamed or handed over

	Restores      []swarm.Restore      // by volume and age, including drills
	BackupTargets []swarm.BackupTarget // by name
	StateBackups  []swarm.StateBackup  // by target
	Images        []swarm.ClusterImage
	Grants        []swarm.ClusterGrant
	Rehearsal     bool        // the cluster is a trial restore of another one
	SupersededBy  swarm.Epoch // set if the cluster was restored elsewhere
	Restricted    bool        // the caller may see only some stacks, and nothing about the cluster's own state

	Build    func(id string) (swarm.Build, bool) // optional
	TLSHosts func() []TLSHost                    // optional; sorted by name

	Changes changelog.Reader // optional

	Disks map[swarm.NodeID]swarm.DiskUsage // of the nodes that were asked, and responded

	// MemoryPeaks returns last week's peak of each service of a stack, in bytes. It is optional, and may ask the nodes.
	MemoryPeaks func(swarm.StackRecord, *swarm.Stack) map[string]int64

	HostDirectories hostdir.Claims
	Windows         []continuous.Window // recovery windows, by volume and age

	Controllers []FailingController // by name; only the leader knows them
	Receivers   []FailingReceiver   // likewise

	local  bool // `gitswarm up` created the cluster
	steady bool // omit percentages and countdowns, so that a text changes only when the state does

	focus swarm.StackName // see About

	cluster swarm.Cluster // tells this cluster's backups from those of its other copies

	abandoned []copies.Abandonment

	acceptsErrors bool   // the cluster's rollback_on_errors is off
	httpNodes     string // the label of the nodes that serve routes, if not all do

	FloatingIP swarm.FloatingIP
	Keyspaces  []Keyspace // by stack
}

// Member is a manager as another one knows it.
type Member struct {
	Node      swarm.NodeID
	Address   string // host:port of its port 2377
	Voter     bool   // false while it catches up
	Reachable bool   // it answered the leader just now; only that one knows
}

// votes reports whether a manager counts for the quorum. One that lost its log is
// ready as a node before it has its vote again.
func (s Snapshot) votes(manager swarm.Node) bool {
	return manager.State == swarm.NodeReady && (s.Members == nil || slices.ContainsFunc(s.Members, func(m Member) bool {
		return m.Node == manager.ID && m.Voter && m.Reachable
	}))
}

// Hostname is the name that users know a node by.
func (s Snapshot) Hostname(id swarm.NodeID) string {
	for _, node := range s.Nodes {
		if node.ID == id && node.Description.Hostname != "" {
			return node.Description.Hostname
		}
	}
	return string(id)
}

// listedHostname is Hostname for records that outlive their node. Suggested commands use Hostname,
// because only the ID tells removed nodes apart.
func (s Snapshot) listedHostname(id swarm.NodeID) string {
	if s.removed(id) {
		return removal.Hostname
	}
	return s.Hostname(id)
}

func (s Snapshot) removed(id swarm.NodeID) bool { return id != "" && s.node(id).ID == "" }

// NodeState is unknown for a node that is not there.
func (s Snapshot) NodeState(id swarm.NodeID) swarm.NodeState {
	for _, node := range s.Nodes {
		if node.ID == id {
			return node.State
		}
	}
	return swarm.NodeUnknown
}

// Record finds a stack.
func (s Snapshot) Record(name swarm.StackName) (swarm.StackRecord, bool) {
	for i := range s.Stacks { // records are too large to copy in a search
		if s.Stacks[i].Name == name {
			return s.Stacks[i], true
		}
	}
	return swarm.StackRecord{}, false
}

func (s Snapshot) source(id swarm.SourceID) (swarm.Source, bool) {
	for _, source := range s.Sources {
		if source.ID == id {
			return source, true
		}
	}
	return swarm.Source{}, false
}

// Target is the revision that the stack's tasks should run now: the accepted
// one, unless it failed or nothing of it was touched yet.
func Target(r swarm.StackRecord) swarm.Rendered {
	back := r.Rollout.Phase == swarm.PhaseRollingBack || r.Rollout.Phase == swarm.PhaseRolledBack
	sameContent := r.Rollout.To.Key() == r.Accepted.Key()
	switch {
	case r.Healthy.Content == "":
		return r.Accepted
	case sameContent && back:
		return r.Healthy
	case sameContent && r.Rollout.Phase == swarm.PhaseWaiting && r.Rollout.Touched.IsZero():
		return r.Healthy
	case !sameContent && r.Suspended != "" && !r.Removing: // it is deployed after `resume`
		return r.Healthy
	case quarantined(r, r.Accepted):
		return r.Healthy
	}
	return r.Accepted
}

// quarantined reports whether the content failed before and is not tried again.
func quarantined(r swarm.StackRecord, rendered swarm.Rendered) bool {
	return rendered.Content != "" && slices.ContainsFunc(r.Quarantine, func(q swarm.Quarantined) bool {
		return q.Content == rendered.Key()
	})
}

// syncOf says how what runs relates to what git says.
func syncOf(r swarm.StackRecord, source swarm.Source) Sync {
	problem := swarm.ProblemKind("")
	if r.Problem != nil {
		problem = r.Problem.Kind
	}
	current := r.Rollout.To.Key() == r.Accepted.Key()

	switch {
	case r.Suspended != "" || source.Suspended != "":
		return Suspended
	case awaitsStart(r):
		return Waiting
	case current && r.Rollout.Phase == swarm.PhasePaused:
		return Paused
	case current && r.Rollout.Phase == swarm.PhaseFailed, r.Removing && r.Rollout.Handover.Failed:
		return Failed
	case r.Removing, r.Rollout.Phase == swarm.PhaseProgressing, r.Rollout.Phase == swarm.PhaseRollingBack:
		return Rolling
	case detached(r, source):
		return Detached
	case problem == swarm.ProblemBuilding:
		return Building
	case problem == swarm.ProblemBuildFailed:
		return BuildFailed
	case r.Applied != nil && !r.Applied.Local() && !quarantined(r, r.Accepted):
		return Suspended
	case problem == swarm.ProblemLoad, problem == swarm.ProblemPolicy:
		return Refused
	case problem == swarm.ProblemQuarantine, current && r.Rollout.Phase == swarm.PhaseRolledBack, quarantined(r, r.Accepted):
		return RolledBack
	case problem != "", r.Rollout.Phase == swarm.PhaseWaiting, r.Accepted.Content == "":
		return Waiting
	case source.Status.Problem != "":
		return Stale
	case !current:
		return Rolling
	}
	return Synced
}

// byReplica sorts tasks of one service by replica, the newest of each replica last.
func byReplica(tasks []swarm.Task, service swarm.ServiceID) map[swarm.Replica][]swarm.Task {
	found := map[swarm.Replica][]swarm.Task{}
	for _, task := range tasks {
		if task.Service == service && task.Run == nil {
			found[task.Replica()] = append(found[task.Replica()], task)
		}
	}
	for _, line := range found {
		slices.SortFunc(line, func(a, b swarm.Task) int {
			return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID))
		})
	}
	return found
}
