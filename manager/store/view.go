package store

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/gitswarm/gitswarm/swarm"
)

// View is the whole state at one raft index. It never changes and costs
// nothing to keep but memory. The values it returns are copies, but the maps,
// slices and pointers within them are shared: they are to be read only.
type View struct {
	txn   *memdb.Txn
	tasks *tasks
	meta  meta
}

func newView(db *memdb.MemDB) *View {
	txn := db.Txn(false)
	m, _ := get[meta](txn, tableMeta, tableMeta)
	return &View{txn: txn, tasks: tasksIn(txn), meta: m}
}

// Index is that of the last command in the view.
func (v *View) Index() uint64 { return v.meta.Index }

// Now is the cluster's time: the latest that any command carried.
func (v *View) Now() time.Time { return v.meta.Now }

// ClusterID is the cluster's random id, or "" before its first leader.
func (v *View) ClusterID() string { return v.meta.Cluster }

// Cluster returns what all nodes share; there is nothing before the first
// PutCluster.
func (v *View) Cluster() (swarm.Cluster, bool) {
	return get[swarm.Cluster](v.txn, tableCluster, tableCluster)
}

// Tokens returns all tokens of users, by id.
func (v *View) Tokens() []swarm.UserToken {
	return list[swarm.UserToken](v.txn, tableTokens, byID)
}

// Token returns the token of that id.
func (v *View) Token(id string) (swarm.UserToken, bool) {
	return get[swarm.UserToken](v.txn, tableTokens, id)
}

// Removed reports whether a node of that id was removed within the last two
// years. What such a node says, and its certificate, are worth nothing.
func (v *View) Removed(id swarm.NodeID) bool {
	_, was := get[removed](v.txn, tableRemoved, string(id))
	return was
}

// RemovedNodes returns the time at which each node that Removed reports was removed.
func (v *View) RemovedNodes() map[swarm.NodeID]time.Time {
	times := make(map[swarm.NodeID]time.Time)
	for _, r := range list[removed](v.txn, tableRemoved, byID) {
		times[r.Node] = r.At
	}
	return times
}

// Source returns the source of that id.
func (v *View) Source(id swarm.SourceID) (swarm.Source, bool) {
	return get[swarm.Source](v.txn, tableSources, string(id))
}

// Sources returns all sources, by id.
func (v *View) Sources() []swarm.Source { return list[swarm.Source](v.txn, tableSources, byID) }

// Stack returns the record of that name.
func (v *View) Stack(name swarm.StackName) (swarm.StackRecord, bool) {
	return get[swarm.StackRecord](v.txn, tableStacks, string(name))
}

// Stacks returns all records, by name.
func (v *View) Stacks() []swarm.StackRecord {
	return list[swarm.StackRecord](v.txn, tableStacks, byID)
}

// EachStack yields all records, by name, as Stacks returns them but without a copy:
// they are to be read only.
func (v *View) EachStack() iter.Seq[*swarm.StackRecord] {
	return each[swarm.StackRecord](v.txn, tableStacks, byID)
}

// Previews returns the records of previews' stacks, by name.
func (v *View) Previews() []swarm.StackRecord {
	return list[swarm.StackRecord](v.txn, tableStacks, byPreview, byPreview)
}

// Task returns the task of that id.
func (v *View) Task(id swarm.TaskID) (swarm.Task, bool) {
	return v.tasks.get(id)
}

// AllTasks returns every task, ended ones included, by id.
func (v *View) AllTasks() []swarm.Task { return values(v.tasks.all) }

// Tasks returns the tasks of a stack, by id.
func (v *View) Tasks(stack swarm.StackName) []swarm.Task {
	return values(v.tasks.of(stack))
}

// EachTask yields the tasks of a stack, by id, as Tasks returns them but
// without a copy: they are to be read only.
func (v *View) EachTask(stack swarm.StackName) iter.Seq[*swarm.Task] { return v.tasks.of(stack) }

// TasksOn returns the tasks of a node, by id.
func (v *View) TasksOn(node swarm.NodeID) []swarm.Task {
	return values(v.tasks.on(node))
}

// Node returns the node of that id.
func (v *View) Node(id swarm.NodeID) (swarm.Node, bool) {
	return get[swarm.Node](v.txn, tableNodes, string(id))
}

// Nodes returns all nodes, by id.
func (v *View) Nodes() []swarm.Node { return list[swarm.Node](v.txn, tableNodes, byID) }

// Network returns the network of that id.
func (v *View) Network(id swarm.NetworkID) (swarm.AllocatedNetwork, bool) {
	return get[swarm.AllocatedNetwork](v.txn, tableNetworks, string(id))
}

// Networks returns all networks, by id.
func (v *View) Networks() []swarm.AllocatedNetwork {
	return list[swarm.AllocatedNetwork](v.txn, tableNetworks, byID)
}

// NetworksOf returns the networks of a stack, or those of the cluster itself for
// the empty name, by id.
func (v *View) NetworksOf(stack swarm.StackName) []swarm.AllocatedNetwork {
	if stack == noStack {
		return list[swarm.AllocatedNetwork](v.txn, tableNetworks, byShared, byShared)
	}
	return list[swarm.AllocatedNetwork](v.txn, tableNetworks, byIDPrefix, string(stack)+"/")
}

// Endpoint returns the endpoint of a service.
func (v *View) Endpoint(service swarm.ServiceID) (swarm.Endpoint, bool) {
	return get[swarm.Endpoint](v.txn, tableEndpoints, string(service))
}

// Endpoints returns all endpoints, by service.
func (v *View) Endpoints() []swarm.Endpoint {
	return list[swarm.Endpoint](v.txn, tableEndpoints, byID)
}

// EndpointsOf returns the endpoints of a stack, by service.
func (v *View) EndpointsOf(stack swarm.StackName) []swarm.Endpoint {
	return list[swarm.Endpoint](v.txn, tableEndpoints, byIDPrefix, string(stack)+"/")
}

// Volumes returns all volumes, by id and node; those that were dropped but
// still lie on their node are among them.
func (v *View) Volumes() []swarm.KeptVolume {
	return list[swarm.KeptVolume](v.txn, tableVolumes, byID)
}

// DroppedVolumes returns the volumes that were dropped but still lie on their
// node, by id and node.
func (v *View) DroppedVolumes() []swarm.KeptVolume {
	return list[swarm.KeptVolume](v.txn, tableVolumes, byDropped, byDropped)
}

// MovingVolumes returns the volumes that are on their way to another node, by id and
// node.
func (v *View) MovingVolumes() []swarm.KeptVolume {
	return list[swarm.KeptVolume](v.txn, tableVolumes, byMoving, byMoving)
}

// MovedVolumes returns what moves have left on the volumes' former nodes, by id and node.
func (v *View) MovedVolumes() []swarm.KeptVolume {
	return list[swarm.KeptVolume](v.txn, tableVolumes, byMoved, byMoved)
}

// VolumesOn returns the volumes on a node, by id.
func (v *View) VolumesOn(node swarm.NodeID) []swarm.KeptVolume { return volumesOn(v.txn, node) }

func volumesOn(txn *memdb.Txn, node swarm.NodeID) []swarm.KeptVolume {
	return list[swarm.KeptVolume](txn, tableVolumes, byVolumeNode+"_prefix", string(node)+"\x00")
}

// VolumesOf returns the volumes of a stack, by id and node.
func (v *View) VolumesOf(stack swarm.StackName) []swarm.KeptVolume {
	return list[swarm.KeptVolume](v.txn, tableVolumes, byIDPrefix, string(stack)+"/")
}

// Grants returns all grants: FileGrants, then those in the cluster's settings.
func (v *View) Grants() []swarm.Grant {
	all := slices.Clone(v.FileGrants())
	cluster, _ := v.Cluster()
	for _, g := range cluster.Settings.Grants {
		all = append(all, g.Grant)
	}
	return all
}

// FileGrants returns the grants from the leader's configuration file, in the operator's order.
func (v *View) FileGrants() []swarm.Grant {
	row, _ := get[grants](v.txn, tableGrants, tableGrants)
	return row.Grants
}

// Registries returns what is known of container registries, by host.
func (v *View) Registries() []swarm.Registry {
	return list[swarm.Registry](v.txn, tableRegistries, byID)
}

// Registry returns what is known of the registry of that host.
func (v *View) Registry(host string) (swarm.Registry, bool) {
	return get[swarm.Registry](v.txn, tableRegistries, host)
}

// Events returns, oldest first, the events whose Index is greater than since;
// at most the last limit of them, or all that are kept if limit is 0.
func (v *View) Events(since uint64, limit int) []swarm.Event {
	events := append(v.eventsIn(tableEvents, since, limit), v.eventsIn(tableAudit, since, limit)...)
	slices.SortStableFunc(events, func(a, b swarm.Event) int { return cmp.Compare(a.Index, b.Index) })
	if limit > 0 && len(events) > limit {
		return events[len(events)-limit:]
	}
	return events
}

func (v *View) eventsIn(ring string, since uint64, limit int) []swarm.Event {
	found, err := v.txn.GetReverse(ring, byID)
	if err != nil {
		panic("store: " + err.Error()) // no such table
	}
	var events []swarm.Event
	for row := found.Next(); row != nil; row = found.Next() {
		event := row.(*numbered).Event
		if event.Index <= since || (limit > 0 && len(events) == limit) {
			break
		}
		events = append(events, event)
	}
	slices.Reverse(events)
	return events
}
