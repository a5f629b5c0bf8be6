package placement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// A volumeUser is a replica that is about to mount a new volume.
type volumeUser struct {
	service *swarm.Service
	last    swarm.Task // zero if it is new
}

// seedNode returns the node on which a new volume must be created, or "" if any node will do. A volume that
// is seeded from a replica's previous container must be on that container's node. The services that share
// it all get the same result, or each would write to a copy of its own. If no node suits them all, the
// second result explains that.
func seedNode(view *store.View, stack reconciler.View, users []volumeUser, id swarm.VolumeID) (_ swarm.NodeID, obstacle string) {
	var withData, seeding, others []swarm.Node
	var names []string
	writers := 0
	for _, u := range users {
		writes := func(m swarm.Mount) bool { return m.WrittenData(stack.Record.Name) == string(id) }
		writers += number(slices.ContainsFunc(u.service.Task.Mounts, writes))
		names = append(names, u.service.Name)
		node, known := view.Node(u.last.Node)
		switch seeds, hasData := u.seeds(stack, id); {
		case seeds && known && u.last.Status.Writes.Written != 0: // it waits for that node if necessary
			withData = append(withData, node)
		case !known || !TakesTasks(node):
		case hasData:
			withData = append(withData, node)
		case seeds:
			seeding = append(seeding, node)
		default:
			others = append(others, node)
		}
	}
	candidates := seeding
	switch {
	case len(withData) > 0:
		candidates = withData
	case len(seeding) == 0:
		return "", ""
	case writers > 1: // the approval of swarm.RiskMergedData covers files that are not copied
		candidates = slices.Concat(seeding, others, stack.Nodes)
	}
	for _, node := range candidates {
		if len(users) == 1 || !slices.ContainsFunc(users, func(u volumeUser) bool { return !u.canRunOn(view, stack, &node) }) {
			return node.ID, ""
		}
	}
	return "", fmt.Sprintf("services %s would share the new volume %s, but their data or constraints keep them on different nodes. "+
		"Bring them to one node first, with `gitswarm volume move` or a constraint", strings.Join(names, ", "), view.VolumeName(id).Shown())
}

// usersOf returns a task's replica, and those of the same slot that must use the same copy of a volume.
func usersOf(stack reconciler.View, service swarm.Service, task swarm.Task, id swarm.VolumeID) (users []volumeUser) {
	mounts := func(_, other *swarm.Service) bool {
		return slices.Contains(MountedVolumes(stack.Record.Name, *other), id)
	}
	var group []*swarm.Service
	if isShared(stack, service, id) {
		group = linkedServices(stack, service, mounts)
	}
	if len(group) < 2 {
		return []volumeUser{{&service, lastTask(stack.Tasks, task)}}
	}
	for _, member := range group {
		task.Service = swarm.NewServiceID(stack.Record.Name, member.Name)
		users = append(users, volumeUser{member, lastTask(stack.Tasks, task)})
	}
	return users
}

// seeds reports whether a volume begins with files of the previous container, and whether those are declared as data.
func (u volumeUser) seeds(stack reconciler.View, id swarm.VolumeID) (seeds, hasData bool) {
	old, found := ServiceOf(stack, u.last)
	if !found {
		return false, false
	}
	for _, mount := range policy.Inherited(old, *u.service) {
		if swarm.NewVolumeID(stack.Record.Name, mount.Source) == id {
			return true, old.Task.CoverOf(mount.Target).Mount != nil || slices.Contains(old.Image.Volumes, mount.Target)
		}
	}
	return false, false
}

// canRunOn reports whether neither constraints nor other data keep the replica from a node.
func (u volumeUser) canRunOn(view *store.View, stack reconciler.View, node *swarm.Node) bool {
	moves := u.last.Node != "" && u.last.Node != node.ID
	if !u.service.Fits(node) || moves && u.service.WritesFolders() {
		return false
	}
	return !slices.ContainsFunc(MountedVolumes(stack.Record.Name, *u.service), func(id swarm.VolumeID) bool {
		kept, _ := VolumesNamed(view, id)
		return len(kept) > 0 && !slices.ContainsFunc(kept, func(v swarm.KeptVolume) bool { return v.Node == node.ID })
	})
}
