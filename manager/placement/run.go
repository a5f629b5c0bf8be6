package placement

import (
	"errors"
	"slices"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// AssignRun assigns a node and addresses to a cron or one-off task. The task is placed where its
// service's volumes and bind mounts are. Any missing networks and volumes are added to the store
// command. A manual run reserves no memory or CPU, so opening a database shell does not need
// capacity for a second database. The task of a restore must have its node already.
func (p *Placer) AssignRun(view *store.View, stackView reconciler.View, service swarm.Service, task *swarm.Task, decide *store.Decide) error {
	service.Task = service.Task.WithoutImplicitVolumes() // a run starts from the image
	stacks := stacksOf(stackView)
	_ = p.allocateNetworks(view, stackView.Record.Name, stacks, decide) // a failure surfaces in the address allocation below
	needs := service.Reservations
	if task.Run.Due.IsZero() {
		needs = swarm.Resources{Generic: needs.Generic}
	}
	wanted := scheduler.Wanted{
		Task: task.ID, Service: task.Service, Reservations: needs, Platforms: service.Image.Platforms,
		Constraints: append(slices.Clone(service.Constraints), excludeOlderNodes(view)...),
	}
	if task.ForRestore() {
		wanted.Node = task.Node
		wanted.Constraints = append(restoreConstraints(stackView, service, task.Node), excludeOlderNodes(view)...)
	} else {
		withRunData(&wanted, view, stackView, service)
		task.DataNode = withRunDirectories(&wanted, view, stackView, service)
	}
	blockInRehearsal(&wanted, view, service, *task)
	blockRevoked(&wanted, view, stackView.Record.Name, service)
	placement := p.occupancy.place([]scheduler.Wanted{wanted}, nil)[0]
	if placement.Node == "" {
		return errors.New(placement.Why)
	}

	needs.Generic = placement.Generic
	task.Node, task.Claims = placement.Node, &swarm.Claims{Resources: needs}
	table := p.bookFor(view, stackView.Record.Name, stacks, *decide)
	places := addressRequests(service, task.Service.Stack(), table)
	for i := range places {
		places[i].IP, places[i].IP6 = "", "" // static addresses belong to the service
	}
	addresses, err := table.Take(task.Service, places)
	if err != nil {
		return err
	}
	task.Addresses, task.Implicit = addresses, p.implicitVolumesAs(stackView, service, *task)
	if !task.ForRestore() {
		decide.Volumes = append(decide.Volumes, newVolumes(view, stackView, service, *task)...)
	}
	return nil
}

// withRunData makes a run go where the volumes of its service are.
func withRunData(wanted *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service) {
	for _, id := range MountedVolumes(wanted.Service.Stack(), service) {
		kept, dropped := VolumesNamed(view, id)
		wanted.Dropped = append(wanted.Dropped, dropped...)
		if first := copiesOfSlot(kept, 1); len(first) > 0 && len(kept) > 1 {
			wanted.Home = first[0].Node
		}
		if !pinToData(wanted, view, stackView, service, id, kept) {
			wanted.NewVolumes = append(wanted.NewVolumes, id)
		}
	}
	withVolumeGroup(wanted, view, stackView, service)
}

// excludeOlderNodes returns placement constraints that exclude nodes whose builds do not support
// cron and one-off tasks. Those nodes would start such a task as an extra replica.
func excludeOlderNodes(view *store.View) (constraints []string) {
	for _, node := range view.Nodes() {
		if node.Description.Level < store.RunLevel {
			constraints = append(constraints, "node.id!="+string(node.ID))
		}
	}
	return constraints
}
