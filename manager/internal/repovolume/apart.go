package repovolume

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// uses reports whether a task's container has a volume's files, or has written its own.
func uses(task *swarm.Task, id swarm.VolumeID) bool {
	at := slices.IndexFunc(task.Implicit, func(m swarm.Mount) bool { return m.Source == string(id) })
	return at >= 0 && task.Status.Writes.Written&(1<<at) != 0
}

// staysApart reports whether a service keeps running on git's files alone, because another service wrote the
// volume on a node that it cannot run on. That first write must not stop it.
func (p *Paths) staysApart(service *swarm.Service, id swarm.VolumeID) bool {
	copies := p.view.CopiesOf(id)
	if len(copies) == 0 || slices.ContainsFunc(copies, func(v swarm.KeptVolume) bool { return p.canRunOn(service, v.Node, id) }) {
		return false
	}
	own, others := false, false
	for _, task := range p.view.Tasks(p.stack.Name) {
		if !uses(&task, id) {
			continue
		}
		name := task.Service.Name()
		_, stays := p.stack.Service(name)
		own, others = own || name == swarm.DeclaredService(service.Name), others || stays
	}
	return others && !own
}

func (p *Paths) canRunOn(service *swarm.Service, id swarm.NodeID, volume swarm.VolumeID) bool {
	node, known := p.view.Node(id)
	if known && !service.Fits(&node) {
		return false
	}
	isThere := func(v swarm.KeptVolume) bool { return v.Node == id }
	for _, other := range ownership.Mounted(p.stack.Name, service.Task) {
		if copies := p.view.CopiesOf(other); other != volume && len(copies) > 0 && !slices.ContainsFunc(copies, isThere) {
			return false
		}
	}
	return !service.WritesFolders() || !slices.ContainsFunc(p.view.Tasks(p.stack.Name), func(t swarm.Task) bool {
		return t.Service.Name() == service.Name && t.Node != "" && t.Node != id && t.Status.State.Live()
	})
}

// Latecomers returns the running replicas that lack a volume which something has first written to since they
// were created. The revision must be complete. A successor is created later, so no replica is returned twice.
func Latecomers(view State, stack *swarm.Stack, tasks []swarm.Task) (found map[swarm.TaskID]bool) {
	if !stack.MayWriteRepository() {
		return nil
	}
	for i := range tasks {
		task := &tasks[i]
		service, _ := stack.Service(task.Service.Name())
		writes := task.Status.Writes
		if !task.Status.State.Running() || task.Job || service.Spec != task.Spec || !writes.Examined || writes.Predates {
			continue
		}
		lacks := func(m swarm.Mount) bool { return lacks(view, &service, task, swarm.NewVolumeID(stack.Name, m.Source)) }
		if slices.ContainsFunc(service.Task.RepositoryVolumes(), lacks) {
			if found == nil {
				found = make(map[swarm.TaskID]bool)
			}
			found[task.ID] = true
		}
	}
	return found
}

func lacks(view State, service *swarm.Service, task *swarm.Task, id swarm.VolumeID) bool {
	copies := slices.DeleteFunc(view.CopiesOf(id), func(v swarm.KeptVolume) bool { return !v.Current() })
	if slices.ContainsFunc(copies, func(v swarm.KeptVolume) bool { return v.Node == task.Node }) {
		knows := slices.ContainsFunc(task.Implicit, func(m swarm.Mount) bool { return m.Source == string(id) })
		return task.Status.Writes.Separate || !knows && slices.ContainsFunc(copies, func(v swarm.KeptVolume) bool { return v.Created.After(task.Created) })
	}
	ownCopies := service.Mode.PerNode() || service.Replicas > 1 && !singlewriter.SharesVolumes(service)
	return !ownCopies && slices.ContainsFunc(copies, func(v swarm.KeptVolume) bool { return v.Created.After(task.Created) })
}
