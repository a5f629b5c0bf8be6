package placement

import (
	"slices"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Unsuited explains why the tasks could not run on the destination node after their volumes have
// moved there. It returns "" if they could. The read function returns the reconciler's view of a
// stack.
func (p *Placer) Unsuited(view *store.View, tasks []swarm.Task, volumes []swarm.VolumeID, to swarm.NodeID, read func(swarm.StackName) (reconciler.View, error)) (string, error) {
	var wanted []scheduler.Wanted
	gone := make(map[swarm.TaskID]bool)
	for _, task := range tasks {
		stackView, err := read(task.Service.Stack())
		if err != nil {
			return "", err
		}
		service, found := restartsAs(stackView, task)
		if !found {
			continue
		}
		service.Constraints = constraintsForData(stackView, service, nodeIn(stackView.Nodes, to))
		w := wantedBy(view, stackView, service, task)
		moving := func(v swarm.KeptVolume) bool { return slices.Contains(volumes, v.ID) }
		w.Node, w.Volumes, w.Dropped = to, slices.DeleteFunc(slices.Clone(w.Volumes), moving), slices.DeleteFunc(w.Dropped, moving)
		stays := func(id swarm.VolumeID) bool {
			unwritten := isImplicit(task.Service.Stack(), service, id) && len(view.CopiesOf(id)) == 0
			return !slices.Contains(volumes, id) && !unwritten
		}
		if !slices.ContainsFunc(MountedVolumes(task.Service.Stack(), service), stays) {
			w.Blocked = "" // it concerns the files that are left behind
		}
		owner := swarm.NewServiceID(task.Service.Stack(), service.Task.Beside())
		if slices.ContainsFunc(tasks, func(t swarm.Task) bool { return t.Service == owner }) {
			w.Constraints = service.Constraints // the owner of its namespaces moves too
		}
		wanted, gone[task.ID] = append(wanted, w), true
	}
	for i, placement := range p.occupancy.place(wanted, gone) {
		if placement.Node == "" {
			w := wanted[i]
			return string(w.Service.Stack()) + "/" + swarm.SlotName(w.Service.Name(), w.Slot) + ": " + placement.Cause, nil
		}
	}
	return "", nil
}

// BelongsToSlots reports whether a stack owns a volume and each of its replicas can have a copy of its own.
func BelongsToSlots(stackView reconciler.View, id swarm.VolumeID) bool {
	for _, stack := range stacksOf(stackView) {
		for _, service := range stack.Services {
			if service.PreStart == nil && slices.Contains(MountedVolumes(stackView.Record.Name, service), id) {
				return ownsVolume(stackView, id) && !isShared(stackView, service, id)
			}
		}
	}
	return false
}
