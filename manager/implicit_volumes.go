package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// existingVolumes returns the names of the volumes that a candidate's stack has, also under its former
// name. Earlier releases turned anonymous volumes into named ones, and these keep their data.
func (c *candidate) existingVolumes(view *store.View) (names []string) {
	owners := []swarm.StackName{c.found.Name, c.former}
	if c.record.Accepted.Content == "" && c.origin.Preview == "" && c.origin.Commit != nil {
		owners = append(owners, c.origin.Commit.Tree.FormerName(c.found))
	}
	for _, owner := range owners {
		if owner == "" {
			continue
		}
		for _, volume := range view.VolumesOwnedBy(owner) {
			if volume.Dropped.IsZero() {
				names = append(names, swarm.ServiceID(view.VolumeName(volume.ID)).Name())
			}
		}
	}
	for _, stack := range c.pins {
		if stack != nil {
			for _, volume := range stack.Volumes {
				names = append(names, volume.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// addImplicitVolumes adds the implicit volumes to a candidate whose images are resolved. An image that is
// not built yet is expected to declare what the last one did, so a renamed stack takes those volumes along.
func (*renderer) addImplicitVolumes(_ context.Context, _ *proposal, c *candidate) {
	if c.stack == nil {
		return
	}
	*c.stack = c.stack.WithImplicitVolumes()
	for _, service := range c.stack.Services {
		last, _ := c.before.Service(service.Name)
		for _, mount := range last.Task.ImplicitVolumes() {
			volume := swarm.Volume{Name: swarm.ImplicitVolumeName(service.Name, mount.Target), Implicit: true}
			if service.Image.Manifest == "" && !slices.ContainsFunc(c.stack.Volumes, func(v swarm.Volume) bool { return v.Name == volume.Name }) {
				c.stack.Volumes = append(c.stack.Volumes, volume)
			}
		}
	}
}

// writtenVolumes returns the volumes that the replicas of a service have written through an implicit mount.
func writtenVolumes(view *store.View, stack swarm.StackName, mount swarm.Mount) []swarm.KeptVolume {
	return slices.DeleteFunc(view.VolumesOwnedBy(stack), func(v swarm.KeptVolume) bool { return !v.Current() || !mount.Provides(stack, v.ID) })
}

// newImplicitVolumes tells a plan's reader where the data will be that a change newly puts into anonymous volumes.
func (c *candidate) newImplicitVolumes() (notes []swarm.Finding) {
	for _, service := range c.stack.Services {
		last, _ := c.before.Service(service.Name)
		for _, mount := range service.Task.ImplicitVolumes() {
			if slices.ContainsFunc(last.Task.ImplicitVolumes(), func(m swarm.Mount) bool { return m.Target == mount.Target }) {
				continue
			}
			notes = append(notes, c.warning(service.Name, "image", fmt.Sprintf(
				"%s is an anonymous volume, which is kept as volume %s once something writes to it; mount a tmpfs there if it is only a cache",
				mount.Target, swarm.ImplicitVolumeName(service.Name, mount.Target))))
		}
	}
	return notes
}

func (c *candidate) warning(service, key, text string) swarm.Finding {
	file, line := c.place(service, key)
	return swarm.Finding{Rule: "services." + service + "." + key, Class: swarm.Warned, Service: service, File: file, Line: line, Text: text}
}

// checkImplicitVolumes reports the update settings that implicit volumes rule out. The loader cannot, because it
// does not know the VOLUMEs of images.
func (c *candidate) checkImplicitVolumes() {
	const remedy = "mount a tmpfs there to discard the data, or set x-gitswarm: {overlap: true} if the application supports concurrent writers"
	for _, service := range c.stack.Services {
		mount, alone := service.WritesImplicitVolumeAlone()
		if _, reported := service.WritesAlone(); !alone || reported {
			continue
		}
		soleCanary := service.Canary.Weight > 0 && service.Mode == swarm.Replicated && service.Replicas <= 1
		switch {
		case soleCanary && c.problem == nil && !c.stored:
			text := fmt.Sprintf("the canary and the old replica of %s would both write to the anonymous volume at %s; %s", service.Name, mount.Target, remedy)
			finding := c.warning(service.Name, "x-gitswarm.canary", text)
			finding.Class = swarm.Refused
			c.refuse(swarm.ProblemLoad, text, finding)
			return
		case service.Update.Order == swarm.StartFirst || service.Rollback.Order == swarm.StartFirst:
			c.loaded.Findings = append(c.loaded.Findings, c.warning(service.Name, "deploy.update_config.order", fmt.Sprintf(
				"once something writes to the anonymous volume at %s, the old container stops before the new one starts; %s", mount.Target, remedy)))
		}
	}
}

// nodeWithImplicitData names a node on which any replica has written an implicit volume of a stack, or may have
// because it has not been examined, or will because it is a database. It returns "" if there is none.
func nodeWithImplicitData(view *store.View, stack *swarm.Stack, id swarm.VolumeID) string {
	for _, service := range cmp.Or(stack, &swarm.Stack{}).Services {
		for _, mount := range service.Task.ImplicitVolumes() {
			if !mount.Provides(stack.Name, id) {
				continue
			}
			if written := writtenVolumes(view, stack.Name, mount); len(written) > 0 {
				return hostname(view, written[0].Node)
			}
			tasks := view.Tasks(stack.Name)
			if node := cmp.Or(placement.UnexaminedOn(tasks, service.Name), nodeOfServer(tasks, &service, mount)); node != "" {
				return hostname(view, node)
			}
		}
	}
	return ""
}

// nodeOfServer returns a node on which a database server runs with its data directory in a mount, or "". Such a
// server may have rows that it has not written yet: Redis saves them only after minutes, or when it stops.
func nodeOfServer(tasks []swarm.Task, service *swarm.Service, mount swarm.Mount) swarm.NodeID {
	server, _ := dbserver.Of(service)
	if !slices.ContainsFunc(server.Data, func(m swarm.Mount) bool { return m.Target == mount.Target }) {
		return ""
	}
	for _, task := range tasks {
		if task.Service.Name() == service.Name && task.Run == nil && task.Status.State == swarm.TaskHealthy {
			return task.Node
		}
	}
	return ""
}
