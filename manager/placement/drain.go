package placement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// MustStop returns the replicas that no other node could run if the given node were drained, each
// with the reason. Global services are excluded, because their replicas never move. The read
// function returns the reconciler's view of a stack.
func (p *Placer) MustStop(view *store.View, node swarm.NodeID, read func(swarm.StackName) (reconciler.View, error)) []string {
	stacks := make(map[swarm.StackName]reconciler.View)
	gone := make(map[swarm.TaskID]bool)
	var leftovers []swarm.TaskID // old replicas left by tolerated failures
	var stops []string
	var wanted []scheduler.Wanted
	for _, task := range view.TasksOn(node) {
		if !task.Status.State.Live() || task.Desired > swarm.DesiredRun || task.Job {
			continue
		}
		name := task.Service.Stack()
		stackView, known := stacks[name]
		if !known {
			var err error
			if stackView, err = read(name); err != nil {
				continue
			}
			stacks[name] = stackView
			leftovers = append(leftovers, reconciler.Leftovers(stackView, p.store.Now())...)
		}
		service, found := restartsAs(stackView, task)
		neverHealthy := !found && task.Run == nil && stackView.Record.Rollout.Phase == swarm.PhaseFailed
		if neverHealthy || slices.Contains(leftovers, task.ID) {
			stops = append(stops, fmt.Sprintf("%s/%s: it will not be restarted because the newer revision of this replica failed", name, swarm.SlotName(task.Service.Name(), task.Slot)))
			continue
		}
		if !found || service.Mode.PerNode() {
			continue
		}
		if dir := heldDirectory(view, stackView, service, task); dir != "" {
			stops = append(stops, stopPrefix(task)+"its data is in the host directory "+dir+" on this node")
			continue
		}
		moved := wantedBy(view, stackView, service, task)
		moved.Node, moved.Constraints = "", append(slices.Clone(moved.Constraints), "node.id!="+string(node))
		wanted, gone[task.ID] = append(wanted, moved), true
	}
	slices.Sort(stops)
	if len(wanted) == 0 {
		return stops
	}

	return append(stops, p.unplaceable(view, node, wanted, gone)...)
}

// KeepRunning returns the entries of stops, from MustStop, whose replicas keep running on the drained node until
// another one can take them.
func KeepRunning(view *store.View, node swarm.NodeID, stops []string, read func(swarm.StackName) (reconciler.View, error)) (entries []string) {
	for _, task := range view.TasksOn(node) {
		at := slices.IndexFunc(stops, isStopOf(task))
		if at < 0 || task.Desired > swarm.DesiredRun {
			continue
		}
		stackView, err := read(task.Service.Stack())
		if err != nil {
			continue
		}
		service, found := restartsAs(stackView, task)
		heldByNode := isPinned(view, stackView, service, task)
		if found && !heldByNode && reconciler.KeepsServing(&service, task) {
			entries = append(entries, stops[at])
		}
	}
	slices.Sort(entries)
	return slices.Compact(entries)
}

// unplaceable returns the replicas that would fit on no other node if all of them left the given
// node together.
func (p *Placer) unplaceable(view *store.View, node swarm.NodeID, wanted []scheduler.Wanted, gone map[swarm.TaskID]bool) []string {
	hasOtherNodes := slices.ContainsFunc(view.Nodes(), func(n swarm.Node) bool { return n.ID != node && TakesTasks(n) })
	var stops []string
	for i, placement := range p.occupancy.place(wanted, gone) {
		if placement.Node == "" {
			w := wanted[i]
			stops = append(stops, fmt.Sprintf("%s/%s: %s", w.Service.Stack(), swarm.SlotName(w.Service.Name(), w.Slot), immovableReason(view, w, node, hasOtherNodes)))
		}
	}
	slices.Sort(stops)
	return stops
}

// stopPrefix begins each entry about a task's replica. Entries are looked up by it, never by their reasons.
func stopPrefix(task swarm.Task) string {
	return fmt.Sprintf("%s/%s: ", task.Service.Stack(), swarm.SlotName(task.Service.Name(), task.Slot))
}

func isStopOf(task swarm.Task) func(string) bool {
	return func(stop string) bool { return strings.HasPrefix(stop, stopPrefix(task)) }
}

// isPinned reports whether a task would not start on another node even if one had the capacity.
func isPinned(view *store.View, stackView reconciler.View, service swarm.Service, task swarm.Task) bool {
	local := func(v swarm.KeptVolume) bool { return v.Node == task.Node }
	return slices.ContainsFunc(wantedBy(view, stackView, service, task).Volumes, local) || heldDirectory(view, stackView, service, task) != "" ||
		slices.Contains(reconciler.Leftovers(stackView, view.Now()), task.ID)
}

func immovableReason(view *store.View, w scheduler.Wanted, node swarm.NodeID, hasOtherNodes bool) string {
	for _, volume := range w.Volumes {
		if volume.Node == node {
			return "its volume " + string(view.VolumeName(volume.ID)) + " is on this node"
		}
	}
	if !hasOtherNodes {
		return "no other node accepts tasks"
	}
	return "no other node meets its requirements"
}
