package standby

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// writtenSince reports whether a task may have written to the group after t, or may do so now.
func (c *Controller) writtenSince(view *store.View, g Group, t time.Time) bool {
	node, _ := view.Node(g.Node)
	return node.AwaitsVolumeReport() || slices.ContainsFunc(view.TasksOn(g.Node), func(task swarm.Task) bool {
		active := task.Status.Since.After(t)
		if task.Status.State.Live() {
			active = !node.Description.Halted // the tasks of a halted node stay live, to start again at boot
		}
		return active && !task.ForRestore() && c.Writes(view, task, g.IDs())
	})
}

// complete reports whether the group's copy has every write. It does not rely on the records alone,
// which lag behind the start of a writer.
func (c *Controller) complete(view *store.View, g Group) bool {
	incomplete := func(v swarm.KeptVolume) bool { return !v.StandbyComplete() }
	return !g.any(incomplete) && !g.taken().IsZero() && !c.writtenSince(view, g, g.taken())
}

// needsFinalSync reports whether the group's writers have stopped, and no sync has followed.
func (c *Controller) needsFinalSync(view *store.View, g Group) bool {
	if c.writtenSince(view, g, c.Store.Now()) {
		return false
	}
	if !c.Store.Speaks(swarm.EpochLevel) { // completeness cannot be recorded
		return c.writtenSince(view, g, g.taken())
	}
	return !c.complete(view, g)
}

const notWanted = "nothing that uses it needs to run"

// wantsToRun reports whether a service or a command is waiting for the group's data.
func (g Group) wantsToRun(view *store.View) bool {
	return slices.ContainsFunc(g.Services, func(service Service) bool {
		record, _ := view.Stack(service.Stack)
		return service.wantsToRun(record, view.Tasks(service.Stack))
	})
}

// wantsToRun goes by the tasks for what is meant to end, and otherwise by the configuration: the
// replica of a service whose node is lost may have no task that is desired to run.
func (s Service) wantsToRun(record swarm.StackRecord, tasks []swarm.Task) bool {
	var newest swarm.Task
	for _, task := range tasks {
		if task.Service != s.ID() || task.ForRestore() {
			continue
		}
		pending := task.Status.State.Live() && task.Desired <= swarm.DesiredRun
		if pending && (task.Run != nil || task.Job && !record.IsStopped()) {
			return true
		}
		if task.Run == nil && !task.Created.Before(newest.Created) {
			newest = task
		}
	}
	replicas, _ := record.ReplicasOf(&s.Service)
	ends := s.Mode.Job() || s.Schedule.Line != "" || newest.Job || newest.Status.State == swarm.TaskComplete
	return replicas > 0 && !ends && !s.outgoing && !record.IsStopped()
}
