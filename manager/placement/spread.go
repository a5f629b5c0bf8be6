package placement

import (
	"cmp"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// withSpread tells the scheduler which task the wanted one replaces, and which services it is kept
// apart from.
func withSpread(w *scheduler.Wanted, stackView reconciler.View, service swarm.Service) {
	var holder *swarm.Task
	for i := range stackView.Tasks {
		if t := &stackView.Tasks[i]; t.Slot == w.Slot && t.Service == w.Service && stays(t) && (holder == nil || t.Created.After(holder.Created)) {
			holder = t
		}
	}
	if holder != nil {
		w.Replaces = &scheduler.Replacement{Task: holder.ID}
	}

	for _, stack := range stacksOf(stackView) {
		own, found := stack.Service(service.Name)
		if !found || own.Spec != service.Spec {
			continue
		}
		if set := quorum.SpreadSetOf(stack, &own); set.Group {
			w.Spread = set.Keys
			for _, name := range set.Services {
				w.Peers = append(w.Peers, swarm.NewServiceID(w.Service.Stack(), name))
			}
			return
		}
	}
}

// HasRoom reports whether a replica could get a second task on the given node.
func (p *Placer) HasRoom(view *store.View, stackView reconciler.View, service swarm.Service, slot int, node swarm.NodeID) bool {
	task := swarm.Task{Service: swarm.NewServiceID(stackView.Record.Name, service.Name), Slot: slot, Node: node}
	placements, _ := p.occupancy.placeOver([]scheduler.Wanted{wantedBy(view, stackView, service, task)}, nil)
	return placements[0].Node != ""
}

// stays reports whether a replica's task is on a node and has not been asked to leave it.
func stays(task *swarm.Task) bool {
	return holds(task) && task.Desired <= swarm.DesiredRun && task.Run == nil
}

// protectSpread completes the requests for the pending tasks of a decision, which has the given
// desires. A replacement that has no room on its node waits for stopping tasks, or falls back to
// stop-first, rather than make the spread worse.
func (p *Placer) protectSpread(wanted []scheduler.Wanted, stackView reconciler.View, pending []swarm.Task, desires []swarm.Desire) {
	for i, task := range pending {
		r := wanted[i].Replaces
		if r == nil || task.Rollout == 0 {
			continue
		}
		old, replaces := replacedBy(stackView.Tasks, task)
		r.Waits = replaces && old.ID == r.Task && p.store.Speaks(store.NoRoomLevel)
	}
	discountSuperseded(wanted, stackView.Tasks, desires)
}

// discountSuperseded makes each replica count for spread once: with the newest of its tasks that stay,
// or else with the one that is stopping. A successor can wait for the capacity of that one.
func discountSuperseded(wanted []scheduler.Wanted, tasks []swarm.Task, desires []swarm.Desire) {
	if len(wanted) == 0 {
		return
	}
	asked := make(map[swarm.TaskID]swarm.Desired)
	for _, desire := range desires {
		asked[desire.Task] = desire.Desired
	}
	desired := func(task *swarm.Task) swarm.Desired { return max(task.Desired, asked[task.ID]) }
	stopping := func(task *swarm.Task) bool { return desired(task) > swarm.DesiredRun }

	var superseded []swarm.TaskID
	counted := make(map[swarm.Replica]*swarm.Task)
	for i := range tasks {
		task := &tasks[i]
		switch other := counted[task.Replica()]; {
		case !holds(task):
		case desired(task) == swarm.DesiredRemove:
			superseded = append(superseded, task.ID)
		case other == nil:
			counted[task.Replica()] = task
		case cmp.Or(number(stopping(other))-number(stopping(task)), task.Created.Compare(other.Created)) > 0:
			counted[task.Replica()], superseded = task, append(superseded, other.ID)
		default:
			superseded = append(superseded, task.ID)
		}
	}

	for i := range wanted {
		if holder := counted[swarm.Replica{Service: wanted[i].Service, Slot: wanted[i].Slot}]; holder != nil {
			if r := wanted[i].Replaces; r == nil || r.Task != holder.ID || stopping(holder) {
				wanted[i].Replaces = &scheduler.Replacement{Task: holder.ID, Waits: stopping(holder)}
			}
		}
	}
	if len(superseded) > 0 {
		wanted[0].Replaces = cmp.Or(wanted[0].Replaces, new(scheduler.Replacement))
		wanted[0].Replaces.Superseded = superseded
	}
}
