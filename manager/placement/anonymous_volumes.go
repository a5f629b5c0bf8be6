package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxHomeRejections is how many tasks in a row the node with a replica's anonymous volumes may fail to
// prepare before the replica tries another node.
const maxHomeRejections = 3

func keepsAnonymousVolumes(service swarm.Service) bool {
	return !service.Mode.Job() && len(service.AnonymousVolumes()) > 0
}

// preferAnonymousVolumeNode makes a replica prefer the node that has its anonymous volumes. They do not
// pin it: if it cannot run there, they follow it, see takeAlongLineage.
func preferAnonymousVolumeNode(w *scheduler.Wanted, stackView reconciler.View, service swarm.Service, task swarm.Task) {
	if w.Home == "" {
		w.Home, w.Earlier = anonymousVolumeNode(stackView, service, task)
	}
	if name := service.Task.Beside(); name != "" { // if it is placed first, it picks the node for both
		owner, _ := stackView.Accepted.Service(name)
		task.Service = swarm.NewServiceID(task.Service.Stack(), name)
		home, _ := anonymousVolumeNode(stackView, owner, task)
		w.Home = cmp.Or(home, w.Home)
	}
}

// awaitAnonymousVolumeNode blocks a replica whose data is on a node that was drained with --keep-volumes. A
// replica with named volumes goes where those are, so that they can still be moved.
func awaitAnonymousVolumeNode(w *scheduler.Wanted, stackView reconciler.View, service swarm.Service, task swarm.Task) {
	if w.Home == "" || w.Blocked != "" || len(w.Volumes) > 0 || task.Run != nil {
		return
	}
	node := nodeIn(stackView.Nodes, w.Home)
	if !service.WaitsFor(&node, stackView.Accepted) {
		return
	}
	if owner := service.Task.Beside(); owner != "" {
		w.Blocked = "it waits for " + owner
		return
	}
	mount, _ := service.AnonymousData()
	name := cmp.Or(node.Description.Hostname, string(node.ID))
	state, remedy := string(node.Availability), "Run `gitswarm node activate "+name+"`"
	if node.Availability == swarm.NodeActive {
		state, remedy = "not ready", "Wait for it"
	}
	instead := "move it"
	if !isUp(node) {
		instead = "give up the data"
	}
	w.Blocked = fmt.Sprintf("its anonymous volume at %s is on %s, which is %s. %s, or %s with `gitswarm node drain %[2]s`",
		mount.Target, name, state, remedy, instead)
}

// anonymousVolumeNode returns the node that has the anonymous volumes of a task's replica, or "", and the
// replica's tasks that take up room there.
func anonymousVolumeNode(stackView reconciler.View, service swarm.Service, task swarm.Task) (home swarm.NodeID, holders []swarm.TaskID) {
	if task.Run != nil || !keepsAnonymousVolumes(service) {
		return "", nil
	}
	task.ID = "" // a plan asks about the running task, which counts too
	earlier := predecessors(stackView.Tasks, task)
	at := lineageHolder(earlier)
	if at < 0 {
		return "", nil
	}
	home, rejections := earlier[at].Node, 0
	for _, t := range earlier[:at] {
		if t.Node == home && t.Status.State == swarm.TaskRejected && t.Status.Cause == swarm.CauseEnvironment {
			rejections++
		}
	}
	if rejections >= maxHomeRejections {
		return "", nil
	}
	for i := range earlier {
		if earlier[i].Node == home && holds(&earlier[i]) {
			holders = append(holders, earlier[i].ID)
		}
	}
	return home, holders
}

// lineageHolder returns the index of the predecessor whose node has the replica's data, or -1.
func lineageHolder(earlier []swarm.Task) int {
	if at := slices.IndexFunc(earlier, func(t swarm.Task) bool { return t.HadLineage() }); at >= 0 {
		return at
	}
	return slices.IndexFunc(earlier, hasRun)
}

// lineageOf returns Task.Lineage for a task that has just got its node. Once a replica has been healthy
// elsewhere, what it left on a node is stale, and it starts there with new volumes.
func lineageOf(stackView reconciler.View, service swarm.Service, task swarm.Task) swarm.TaskID {
	if task.Run != nil || service.Mode.Job() || nodeIn(stackView.Nodes, task.Node).Description.Level < swarm.ComposeLevel {
		return ""
	}
	for _, t := range predecessors(stackView.Tasks, task) {
		switch {
		case t.Node != task.Node && t.HadLineage():
			return ""
		case t.Node != task.Node, t.LineageMove != nil && t.LineageMove.Stage < swarm.LineageSkipped:
		case t.Lineage != "":
			return t.Lineage
		case hasRun(t):
			// A revision without such volumes continues the lineage too, for a rollback.
			if former, _ := ServiceOf(stackView, t); keepsAnonymousVolumes(service) || keepsAnonymousVolumes(former) {
				return t.ID
			}
			return ""
		}
	}
	return ""
}

// predecessors returns the other tasks of a task's replica that got a node. The one that was in use last
// comes first.
func predecessors(tasks []swarm.Task, task swarm.Task) (found []swarm.Task) {
	replica := task.Replica()
	for i := range tasks {
		if t := &tasks[i]; t.Replica() == replica && t.ID != task.ID && t.Node != "" && t.Run == nil {
			found = append(found, *t)
		}
	}
	slices.SortFunc(found, func(a, b swarm.Task) int {
		endOfA, endOfB := inUseUntil(a), inUseUntil(b)
		return cmp.Or(cmp.Compare(number(endOfB.IsZero()), number(endOfA.IsZero())), endOfB.Compare(endOfA), b.Created.Compare(a.Created))
	})
	return found
}

// inUseUntil returns when a task ended or was asked to stop, or the zero time. A node that was down
// reports the end of its task late.
func inUseUntil(t swarm.Task) time.Time {
	switch {
	case t.Desired >= swarm.DesiredStop && (t.Status.State.Live() || t.DesiredAt.Before(t.Status.Since)):
		return t.DesiredAt
	case t.Status.State.Live():
		return time.Time{}
	}
	return t.Status.Since
}

func wasHealthy(t swarm.Task) bool { return !t.Status.Healthy.IsZero() }

func hasRun(t swarm.Task) bool {
	return wasHealthy(t) || !t.Status.Started.IsZero() || t.Status.Exit != nil
}
