package placement

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// linkedServices returns the given service and all replicated services that are linked to it,
// directly or indirectly. They come from the same revision as the given service and are listed in
// the stack's order.
func linkedServices(stackView reconciler.View, service swarm.Service, linked func(a, b *swarm.Service) bool) []*swarm.Service {
	for _, stack := range stacksOf(stackView) {
		own := slices.IndexFunc(stack.Services, func(s swarm.Service) bool { return s.Name == service.Name && s.Spec == service.Spec })
		if own < 0 {
			continue
		}
		members := []int{own}
		for next := 0; next < len(members); next++ {
			for i := range stack.Services {
				if other := &stack.Services[i]; !other.Mode.PerNode() && other.PreStart == nil && !slices.Contains(members, i) && linked(&stack.Services[members[next]], other) {
					members = append(members, i)
				}
			}
		}
		slices.Sort(members)
		group := make([]*swarm.Service, len(members))
		for i, idx := range members {
			group[i] = &stack.Services[idx]
		}
		return group
	}
	return nil
}

// shareVolume reports whether two services of a stack mount the same named volume.
func shareVolume(a, b *swarm.Service) bool {
	return slices.ContainsFunc(a.Task.Mounts, func(m swarm.Mount) bool {
		same := func(o swarm.Mount) bool { return o.Kind == swarm.MountVolume && o.Source == m.Source }
		return m.Kind == swarm.MountVolume && m.Source != "" && slices.ContainsFunc(b.Task.Mounts, same)
	})
}

// withVolumeGroup keeps a task's new volumes on the same node as related volumes. Two volumes are
// related if some service mounts both. That service could not be scheduled if the volumes were on
// different nodes.
func withVolumeGroup(w *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service) {
	if len(w.NewVolumes) == 0 || len(w.Volumes) > 0 {
		return
	}
	group := linkedServices(stackView, service, func(a, b *swarm.Service) bool {
		single := w.Slot <= 1 && a.Replicas <= 1 && b.Replicas <= 1 // with several replicas, those with the same replica number share a node
		return shareVolume(a, b) || single && (a.Task.Beside() == b.Name || b.Task.Beside() == a.Name)
	})
	var ids []swarm.VolumeID
	for _, member := range group {
		ids = append(ids, ownership.Mounted(stackView.Record.Name, member.Task.WithoutImplicitVolumes())...)
	}
	if ids = slices.Compact(slices.Sorted(slices.Values(ids))); len(group) < 2 || len(ids) == 0 {
		return
	}
	sharesNewVolume := slices.ContainsFunc(w.NewVolumes, func(id swarm.VolumeID) bool { return isShared(stackView, service, id) })
	for _, id := range ids {
		kept, former := VolumesNamed(view, id)
		if len(kept) == 0 {
			for _, found := range copies.Of(id, view.DataStateAmong(id, stackView.Nodes)).Unclaimed(former) {
				kept = append(kept, found.Record)
			}
		} else if own := copiesOfSlot(kept, w.Slot); len(own) > 0 {
			kept = own
		} else if w.Slot > 1 { // an additional replica does not join the copies of the others
			kept = slices.DeleteFunc(kept, func(v swarm.KeptVolume) bool { return v.Slots != "" && !sharesNewVolume })
		}
		kept = slices.DeleteFunc(kept, func(v swarm.KeptVolume) bool { // a released volume must still be able to start
			node := nodeIn(stackView.Nodes, v.Node)
			return node.ID == "" || node.State == swarm.NodeDown || node.Availability == swarm.NodeDrained || slices.Contains(w.NewVolumes, id)
		})
		if len(kept) > 0 {
			w.Volumes = kept
			return
		}
	}
	w.Group = string(swarm.NewServiceID(stackView.Record.Name, group[0].Name))
	w.FollowsGroup = slices.ContainsFunc(ids, func(id swarm.VolumeID) bool { return !slices.Contains(w.NewVolumes, id) })
	w.Constraints = slices.Clone(w.Constraints)
	for _, member := range group { // the first task placed picks the node for the whole group
		for _, constraint := range member.Constraints {
			if member.Replicas > 0 && !slices.Contains(w.Constraints, constraint) {
				w.Constraints = append(w.Constraints, constraint)
			}
		}
	}
}

// nearSharedPaths makes a single-replica service prefer the node of the services that it shares a
// host path with. This is only a preference, because the path may be a network share on every node.
func nearSharedPaths(w *scheduler.Wanted, stackView reconciler.View, service swarm.Service) {
	binds := slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountBind })
	if !binds || w.Home != "" || service.Replicas > 1 || w.Slot > 1 {
		return
	}
	group := linkedServices(stackView, service, func(a, b *swarm.Service) bool {
		_, shared := a.SharedHostPath(b)
		return shared
	})
	if len(group) < 2 {
		return
	}
	w.Near = string(swarm.NewServiceID(stackView.Record.Name, group[0].Name))
	var best swarm.Task
	for _, task := range stackView.Tasks {
		idx := slices.IndexFunc(group, func(s *swarm.Service) bool { return s.Name == task.Service.Name() })
		if idx < 0 || task.Service == w.Service || task.Node == "" || !task.Status.State.Live() {
			continue
		}
		if best = task; group[idx].WritesFolders() {
			break
		}
	}
	w.Home = best.Node
}
