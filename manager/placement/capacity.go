package placement

import (
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// NoRoomBeside returns the new tasks that fit on a node only after the tasks they replace have
// stopped. The map's values explain why each task does not fit now.
func (p *Placer) NoRoomBeside(view *store.View, stackView reconciler.View) map[swarm.TaskID]string {
	var noRoom map[swarm.TaskID]string
	for _, task := range stackView.Tasks {
		if !isUnplaced(task) || task.NoRoom != "" {
			continue
		}
		old, ok := replacedBy(stackView.Tasks, task)
		if !ok || !p.store.Speaks(store.NoRoomLevel) {
			continue
		}
		wanted := []scheduler.Wanted{wantedOf(view, stackView, task)}
		p.protectSpread(wanted, stackView, []swarm.Task{task}, nil)
		withOld, _ := p.occupancy.placeOver(wanted, nil)
		withoutOld, _ := p.occupancy.placeOver(wanted, map[swarm.TaskID]bool{old.ID: true})
		if withOld[0].Node != "" || withoutOld[0].Node == "" {
			continue
		}
		if noRoom == nil {
			noRoom = make(map[swarm.TaskID]string)
		}
		noRoom[task.ID] = withOld[0].Reason
	}
	return noRoom
}

// isUnplaced reports whether a task is waiting for a node or did not fit on the node it is bound
// to.
func isUnplaced(task swarm.Task) bool {
	refused := task.Status.State == swarm.TaskRejected && task.Claims == nil && task.Desired < swarm.DesiredStop
	return task.Status.Message != "" && (WaitsForNode(task) || refused)
}

// replacedBy returns the old task that a new task replaces. The old task has a different spec or
// generation, and the same slot (replica number). For a global service, it has the same node
// instead.
func replacedBy(tasks []swarm.Task, next swarm.Task) (swarm.Task, bool) {
	for _, task := range tasks {
		differs := task.Spec != next.Spec || task.Generation != next.Generation
		if differs && task.Service == next.Service && task.Slot == next.Slot && (next.Slot > 0 || task.Node == next.Node) &&
			task.Desired <= swarm.DesiredRun && holds(&task) {
			return task, true
		}
	}
	return swarm.Task{}, false
}

// planTrial is a simulated rollout. It holds the tasks that a plan would start and stop.
type planTrial struct {
	wanted      []scheduler.Wanted
	steps       []int                              // plan step index for each entry in wanted
	stopped     map[swarm.TaskID]bool              // old tasks that stop before a new one starts
	overlapping map[swarm.ServiceID][]swarm.TaskID // old tasks that keep running while a new one starts, in order
}

// tryPlan simulates scheduling the tasks that a plan would start. A replica that lacks the capacity
// for a start-first update falls back to stop-first, see scheduler.Placement.NoRoom.
func (p *Placer) tryPlan(view *store.View, stackView reconciler.View, plan swarm.Plan, gone ...swarm.TaskID) (planTrial, []scheduler.Placement) {
	t := p.wantedSteps(view, stackView, plan)
	for _, task := range gone {
		t.stopped[task] = true
	}
	placements, _ := p.occupancy.placeOver(t.wanted, t.stopped)
	if stackView.Planned != nil && slices.ContainsFunc(placements, hasNoNode) { // other stacks may make way
		gone, stackView.Planned = p.plannedProspect(view, stackView).stopped, nil
		return p.tryPlan(view, stackView, plan, gone...)
	}
	if len(t.overlapping) == 0 || !slices.ContainsFunc(placements, hasNoNode) || !p.store.Speaks(store.NoRoomLevel) {
		return t, placements
	}

	// In a real rollout, a task can also wait for the capacity that later steps free.
	for _, tasks := range t.overlapping {
		for _, task := range tasks {
			t.stopped[task] = true
		}
	}
	eventual, _ := p.occupancy.placeOver(t.wanted, t.stopped)
	for i := range eventual {
		eventual[i].NoRoom = placements[i].NoRoom
	}
	return t, eventual
}

func hasNoNode(placement scheduler.Placement) bool { return placement.Node == "" }

// wantedSteps returns the tasks that a plan would start and stop.
func (p *Placer) wantedSteps(view *store.View, stackView reconciler.View, plan swarm.Plan) planTrial {
	t := planTrial{stopped: make(map[swarm.TaskID]bool), overlapping: make(map[swarm.ServiceID][]swarm.TaskID)}
	for _, step := range plan.Steps {
		if step.Verb == swarm.Remove { // removed services free their resources if needed
			for _, task := range stackView.Tasks {
				if task.Service.Name() == step.Service {
					t.stopped[task.ID] = true
				}
			}
		}
	}

	startFirst, fallsBack := reconciler.PlannedStartFirst(stackView), p.store.Speaks(store.NoRoomLevel)
	for i, step := range plan.Steps {
		service, found := stackView.Accepted.Service(step.Service)
		id := swarm.NewServiceID(stackView.Record.Name, service.Name)
		_, first := startFirst[service.Name]
		overlaps := first && step.Verb == swarm.Replace
		if step.Task != "" && !overlaps && step.Verb != swarm.ReloadFiles {
			t.stopped[step.Task] = true
		}
		if !found || step.Verb != swarm.Start && step.Verb != swarm.Replace {
			continue
		}
		task := swarm.Task{ID: step.Task, Service: id, Slot: step.Slot}
		if service.Mode.PerNode() {
			task.Node = step.Node
		}
		w := wantedBy(view, stackView, service.Replica(step.Slot), task)
		if overlaps {
			w.Replaces = &scheduler.Replacement{Task: step.Task, Waits: fallsBack, FallsBack: fallsBack}
			if earlier, window := t.overlapping[id], service.Update.Parallelism; window > 0 && len(earlier) >= window {
				w.Replaces.After = earlier[len(earlier)-window]
			}
			t.overlapping[id] = append(t.overlapping[id], step.Task)
		}
		t.wanted, t.steps = append(t.wanted, w), append(t.steps, i)
	}
	discountSuperseded(t.wanted, stackView.Tasks, nil)
	return t
}

// stoppedFirst returns the tasks that stop, and free their resources, before the new tasks start.
// If a new task replaces an attempt that was just rejected, the result also includes the original
// task that both were meant to replace.
func stoppedFirst(stackView reconciler.View, created, waiting []swarm.Task) map[swarm.TaskID]bool {
	gone, overlaps := make(map[swarm.TaskID]bool), overlapTest(stackView)
	for _, task := range created {
		if task.Replaces != "" && !overlaps(task) {
			gone[task.Replaces] = true
		}
	}
	for _, task := range slices.Concat(created, waiting) {
		if old, ok := replacedBy(stackView.Tasks, task); ok && !overlaps(task) {
			gone[old.ID] = true
		}
	}
	return gone
}

// overlapTest returns a function that reports whether a new task runs alongside the task it replaces
// for a while (start-first).
func overlapTest(stackView reconciler.View) func(swarm.Task) bool {
	startFirst := sync.OnceValue(func() map[string]swarm.Digest { return reconciler.StartFirst(stackView) })
	return func(task swarm.Task) bool {
		spec, first := startFirst()[task.Service.Name()]
		return first && spec == task.Spec && task.NoRoom == ""
	}
}
