package placement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// pinToImplicitVolumes treats a replica's implicit volumes like named ones, except that those without data tie
// it to nothing.
func pinToImplicitVolumes(w *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service, task swarm.Task) {
	for _, mount := range service.Task.ImplicitVolumes() {
		id := swarm.NewVolumeID(task.Service.Stack(), mount.Source)
		if name := view.VolumeName(id); name != id {
			w.VolumeNames = append(w.VolumeNames, swarm.VolumeName{ID: id, Name: name})
		}
		kept, dropped := VolumesNamed(view, id)
		switch w.Dropped = append(w.Dropped, dropped...); {
		case service.Mode.PerNode():
			blockGlobal(w, view, stackView, task, id, kept)
		case !pinToData(w, view, stackView, service, id, kept):
			awaitExamination(w, stackView, task, mount)
			peers, scaledAway := singlewriter.Peers(id, stackView.Record, service, view.VolumesOwnedBy(task.Service.Stack()))
			avoidIdleCopies(w, view, stackView, service, id, peers, peers)
			for _, peer := range scaledAway {
				w.Failing = append(w.Failing, peer.Node) // tried last
			}
		}
	}
	if service.Mode.PerNode() || !slices.ContainsFunc(stacksOf(stackView), hasSidecars) {
		return
	}
	// Whichever is placed first picks the node for all that share its namespaces.
	beside := func(a, b *swarm.Service) bool { return a.Task.Beside() == b.Name || b.Task.Beside() == a.Name }
	for _, member := range linkedServices(stackView, service, beside) {
		replica := member.Replica(task.Slot)
		for _, mount := range replica.Task.ImplicitVolumes() {
			if kept, _ := VolumesNamed(view, swarm.NewVolumeID(task.Service.Stack(), mount.Source)); member.Name != service.Name {
				w.Volumes = append(w.Volumes, kept...)
			}
		}
	}
}

func hasSidecars(stack *swarm.Stack) bool {
	for i := range stack.Services {
		if stack.Services[i].Task.Beside() != "" {
			return true
		}
	}
	return false
}

// awaitExamination keeps a replica on its node until that has reported whether it has written to a volume.
// A node does so when a container starts, or else once it is upgraded.
func awaitExamination(w *scheduler.Wanted, stackView reconciler.View, task swarm.Task, mount swarm.Mount) {
	last := lastStarted(stackView.Tasks, task)
	node := nodeIn(stackView.Nodes, last.Node)
	former, known := ServiceOf(stackView, last)
	hadNone := known && len(former.Task.ImplicitVolumes()) == 0
	lost := node.ID == "" || node.State == swarm.NodeDown && node.AwaitsVolumeReport() // the latter with its site
	if last.Status.Writes.Examined || hadNone || lost {
		return
	}
	w.Constraints = append(slices.Clone(w.Constraints), "node.id=="+string(node.ID))
	switch {
	case node.State == swarm.NodeDown:
		w.Blocked = cmp.Or(w.Blocked, fmt.Sprintf("its anonymous volume at %s is on %s, which is down. %s", mount.Target, hostnameIn(stackView.Nodes, node.ID), startOrRemove(node.ID)))
	case node.Availability == swarm.NodeDrained && node.Description.Level < swarm.DefaultsLevel:
		w.Blocked = cmp.Or(w.Blocked, fmt.Sprintf("its anonymous volume at %s cannot leave %s before `gitswarm cluster upgrade`", mount.Target, hostnameIn(stackView.Nodes, node.ID)))
	}
}

// UnexaminedOn returns a node that has not said whether a replica of a service has written to its implicit
// volumes, or "".
func UnexaminedOn(tasks []swarm.Task, service string) swarm.NodeID {
	for i := range tasks {
		t := &tasks[i]
		if t.Service.Name() == service && !t.Status.Healthy.IsZero() && !t.Status.Writes.Examined && lastStarted(tasks, *t).ID == t.ID {
			return t.Node
		}
	}
	return ""
}

// preferLastNode keeps a replica with anonymous volumes where it is. It then keeps its caches, and finds what
// its last container writes when it stops.
func preferLastNode(w *scheduler.Wanted, stackView reconciler.View, service swarm.Service, task swarm.Task) {
	last := lastStarted(stackView.Tasks, task)
	failsThere := slices.Contains(w.Failing, last.Node)
	if w.Home != "" || failsThere || task.Run != nil || service.Mode.Job() || !service.HasAnonymousVolumes() {
		return
	}
	w.Home = last.Node
	for i := range stackView.Tasks {
		if t := &stackView.Tasks[i]; t.Replica() == task.Replica() && t.Node == last.Node && t.Run == nil && holds(t) {
			w.Earlier = append(w.Earlier, t.ID)
		}
	}
}

// lastStarted returns the newest task of a replica whose container has run, or the zero Task.
func lastStarted(tasks []swarm.Task, of swarm.Task) (last swarm.Task) {
	for i := range tasks {
		t := &tasks[i]
		ran := !t.Status.Started.IsZero() || t.Status.Exit != nil
		if ran && t.Run == nil && t.Replica() == of.Replica() && !t.Created.Before(last.Created) {
			last = *t
		}
	}
	return last
}

// lineageOf returns Task.Lineage for a task that has just got its node.
func lineageOf(stackView reconciler.View, service swarm.Service, task swarm.Task) swarm.TaskID {
	if task.Run != nil || service.Mode.Job() || nodeIn(stackView.Nodes, task.Node).Description.Level < swarm.ComposeLevel {
		return ""
	}
	last := lastStarted(stackView.Tasks, task)
	if last.Node != task.Node {
		return ""
	}
	// A revision without such volumes continues the lineage too, for a rollback.
	if former, _ := ServiceOf(stackView, last); last.Lineage != "" || service.HasAnonymousVolumes() || former.HasAnonymousVolumes() {
		return cmp.Or(last.Lineage, last.ID)
	}
	return ""
}

// implicitVolumesOf returns Task.Implicit for a task that has a node.
func (p *Placer) implicitVolumesOf(stackView reconciler.View, task swarm.Task) []swarm.Mount {
	service, _ := ServiceOf(stackView, task)
	return p.implicitVolumesAs(stackView, service, task)
}

func (p *Placer) implicitVolumesAs(stackView reconciler.View, service swarm.Service, task swarm.Task) (mounts []swarm.Mount) {
	if task.Run == nil {
		mounts = service.Task.ImplicitVolumes()
	}
	mounts = append(mounts, p.repositoryVolumesOf(stackView, service, task)...)
	if mounts = mounts[:min(len(mounts), swarm.MaxImplicitVolumes)]; len(mounts) == 0 {
		return nil
	}
	if node := nodeIn(stackView.Nodes, task.Node); node.Description.Level < swarm.DefaultsLevel || !p.store.Speaks(swarm.DefaultsLevel) {
		return nil
	}
	for i, mount := range mounts {
		mounts[i].Source = string(swarm.NewVolumeID(task.Service.Stack(), mount.Source))
		mounts[i].Target = swarm.TemplateValues{Slot: task.Slot, Node: task.Node}.Fill(mount.Target)
	}
	return mounts
}

// convertAnonymousVolumes gives implicit volumes to the tasks that were placed before the cluster supported
// them. Their nodes then turn the directories that they have into those volumes. A task that was still waiting
// for its directories is replaced, because they will not arrive.
func (p *Placer) convertAnonymousVolumes(stackView reconciler.View, decide *store.Decide) {
	for i := range stackView.Tasks {
		t := &stackView.Tasks[i]
		if t.AwaitsLineage() {
			decide.Decision.Desire = append(decide.Decision.Desire, swarm.Desire{Task: t.ID, Desired: swarm.DesiredStop, Excused: "move canceled"})
		} else if t.Implicit == nil && t.Node != "" {
			mounts := p.implicitVolumesOf(stackView, *t)
			if len(mounts) > 0 && (t.Status.State.Live() || lastStarted(stackView.Tasks, *t).ID == t.ID) {
				decide.Decision.Desire = append(decide.Decision.Desire, swarm.Desire{Task: t.ID, Desired: t.Desired, Implicit: mounts})
			}
		}
	}
}

// isImplicit reports whether a service mounts a volume as an implicit one.
func isImplicit(stack swarm.StackName, service swarm.Service, id swarm.VolumeID) bool {
	return slices.ContainsFunc(service.Task.ImplicitVolumes(), func(m swarm.Mount) bool { return swarm.NewVolumeID(stack, m.Source) == id })
}
