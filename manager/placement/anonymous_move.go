package placement

import (
	"cmp"
	"fmt"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// MovesLineages reports whether a node and all managers can move anonymous volumes.
func MovesLineages(nodes []swarm.Node, id swarm.NodeID) bool {
	for i := range nodes {
		if n := &nodes[i]; (n.ID == id || n.Role == swarm.RoleManager) && n.Description.Level < swarm.ChangeLevel {
			return false
		}
	}
	return true
}

// lineageSource returns the task whose anonymous volumes have a replica's data, if the replica can change nodes.
func lineageSource(stackView reconciler.View, service swarm.Service, task swarm.Task) (swarm.Task, bool) {
	if _, hasData := service.AnonymousData(); !hasData || task.Run != nil || service.Mode.PerNode() {
		return swarm.Task{}, false
	}
	task.ID = "" // a plan asks about the running task, which counts too
	earlier := predecessors(stackView.Tasks, task)
	if at := lineageHolder(earlier); at >= 0 {
		return earlier[at], true
	}
	return swarm.Task{}, false
}

// isUp reports whether a node may still hand over its files.
func isUp(node swarm.Node) bool {
	return node.State != "" && node.State != swarm.NodeDown && !node.Description.Halted
}

// takeAlongLineage has the anonymous volumes of a replica follow it to the node that its task has just got.
// It returns an event if they cannot.
func takeAlongLineage(stackView reconciler.View, task *swarm.Task) []swarm.Event {
	service, _ := ServiceOf(stackView, *task)
	source, found := lineageSource(stackView, service, *task)
	if !found || task.Node == "" || task.Node == source.Node || !task.Status.State.Live() {
		return nil
	}
	from := nodeIn(stackView.Nodes, source.Node)
	if isUp(from) && MovesLineages(stackView.Nodes, from.ID) {
		task.Lineage, task.LineageMove = cmp.Or(source.Lineage, source.ID), &swarm.LineageMove{From: from.ID}
		return nil
	}
	mount, _ := service.AnonymousData()
	return []swarm.Event{{
		Kind: "task", Stack: task.Service.Stack(), Service: service.Name, Task: task.ID, Node: task.Node,
		Text: fmt.Sprintf("%s starts without the files of its anonymous volume at %s, which were on node %s",
			swarm.SlotName(service.Name, task.Slot), mount.Target, cmp.Or(from.Description.Hostname, string(source.Node))),
	}}
}

// avoidOlderNodes keeps a replica with the node that has its data while that node cannot hand it over, and
// otherwise puts the nodes last that cannot receive it.
func avoidOlderNodes(w *scheduler.Wanted, stackView reconciler.View, service swarm.Service, task swarm.Task) {
	source, found := lineageSource(stackView, service, task)
	if !found || w.Blocked != "" || len(w.Volumes) > 0 {
		return
	}
	from := nodeIn(stackView.Nodes, source.Node)
	if mustLeave := from.Availability == swarm.NodeDrained || !service.Fits(&from); !mustLeave || !isUp(from) {
		return
	}
	if !MovesLineages(stackView.Nodes, from.ID) {
		mount, _ := service.AnonymousData()
		w.Blocked = fmt.Sprintf("its anonymous volume at %s cannot leave %s while that node or a manager runs an older build; run `gitswarm cluster upgrade`",
			mount.Target, cmp.Or(from.Description.Hostname, string(from.ID)))
		return
	}
	for i := range stackView.Nodes {
		if node := &stackView.Nodes[i]; node.Description.Level < swarm.ChangeLevel {
			w.Failing = append(w.Failing, node.ID)
		}
	}
}

// AnonymousData is the anonymous volumes of a replica, on the node where it last ran.
type AnonymousData struct {
	Replica swarm.Replica
	Lineage swarm.TaskID
	Mount   swarm.Mount      // the first of them that may hold data
	Volumes []swarm.VolumeID // the replica's named volumes
	Stopped bool             // the replica is not meant to run, so it gets no task that they could follow
}

// Name returns the name of the replica, with its stack.
func (d AnonymousData) Name() string {
	return string(d.Replica.Service.Stack()) + "/" + swarm.SlotName(d.Replica.Service.Name(), d.Replica.Slot)
}

// AnonymousDataOn returns the anonymous volumes on a node that may hold a replica's data, by task.
func AnonymousDataOn(view *store.View, node swarm.NodeID, read func(swarm.StackName) (reconciler.View, error)) (all []AnonymousData) {
	var stackView reconciler.View
	for _, task := range view.TasksOn(node) {
		if task.Job || task.Run != nil || task.Desired == swarm.DesiredRemove {
			continue
		}
		if stack := task.Service.Stack(); stackView.Record.Name != stack {
			var err error
			if stackView, err = read(stack); err != nil {
				continue
			}
		}
		service, found := restartsAs(stackView, task)
		if !found {
			service, _ = stackView.Accepted.Service(task.Service.Name())
		}
		if source, _ := lineageSource(stackView, service, task); source.ID != task.ID {
			continue
		}
		mount, _ := service.AnonymousData()
		all = append(all, AnonymousData{
			Replica: task.Replica(), Lineage: cmp.Or(task.Lineage, task.ID), Mount: mount,
			Volumes: MountedVolumes(task.Service.Stack(), service), Stopped: isStopped(stackView, task),
		})
	}
	return all
}

// isStopped reports whether a task's replica has no live task, and none is about to be tried again.
func isStopped(stackView reconciler.View, task swarm.Task) bool {
	last := task
	for _, other := range stackView.Tasks {
		if other.Replica() != task.Replica() {
			continue
		}
		if other.Status.State.Live() {
			return false
		}
		if other.Created.After(last.Created) {
			last = other
		}
	}
	retried := last.Status.State == swarm.TaskRejected && last.Status.Cause == swarm.CauseEnvironment
	return stackView.Record.IsStopped() || !retried
}
