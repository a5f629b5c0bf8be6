package placement

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxHomeRejections is how many tasks in a row the node with a replica's anonymous volumes may fail to
// prepare before the replica does without them.
const maxHomeRejections = 3

func keepsAnonymousVolumes(service swarm.Service) bool {
	return !service.Mode.Job() && len(service.AnonymousVolumes()) > 0
}

// preferAnonymousVolumeNode makes a replica prefer the node that has its anonymous volumes. They do not
// pin it: if it cannot run there, it starts elsewhere with what the image has.
func preferAnonymousVolumeNode(w *scheduler.Wanted, stackView reconciler.View, service swarm.Service, task swarm.Task) {
	if w.Home != "" || task.Run != nil || !keepsAnonymousVolumes(service) {
		return
	}
	earlier := predecessors(stackView.Tasks, task)
	at := slices.IndexFunc(earlier, wasHealthy)
	if at < 0 {
		if at = slices.IndexFunc(earlier, hasRun); at < 0 {
			return
		}
	}
	home, rejections := earlier[at].Node, 0
	for _, t := range earlier[:at] {
		if t.Node == home && t.Status.State == swarm.TaskRejected && t.Status.Cause == swarm.CauseEnvironment {
			rejections++
		}
	}
	if rejections >= maxHomeRejections {
		return
	}
	w.Home = home
	for i := range earlier {
		if earlier[i].Node == home && holds(&earlier[i]) {
			w.Earlier = append(w.Earlier, earlier[i].ID)
		}
	}
}

// lineageOf returns Task.Lineage for a task that has just got its node. Once a replica has been healthy
// elsewhere, what it left on a node is stale, and it starts there with new volumes.
func lineageOf(stackView reconciler.View, service swarm.Service, task swarm.Task) swarm.TaskID {
	if task.Run != nil || service.Mode.Job() || nodeIn(stackView.Nodes, task.Node).Description.Level < swarm.ComposeLevel {
		return ""
	}
	for _, t := range predecessors(stackView.Tasks, task) {
		switch {
		case t.Node != task.Node && wasHealthy(t):
			return ""
		case t.Node != task.Node:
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
