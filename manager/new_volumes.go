package manager

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// When a service gains a volume at a path that had none, the volume is seeded with what the old
// container wrote there. The node copies the data after the old container exits, so the old
// container must stop first and the new one must run on the same node.

// stopFirst switches each service that gains a volume to the stop-first update order, and adds a
// warning. The switch applies only to this rollout.
func (c *candidate) stopFirst() {
	if c.stack == nil || c.before == nil {
		return
	}
	for i := range c.stack.Services {
		service := &c.stack.Services[i]
		for _, mount := range c.inherited(*service) {
			service.Update.Order, service.Rollback.Order = swarm.StopFirst, swarm.StopFirst
			text := fmt.Sprintf("volume %s is seeded with the data that the running container wrote to %s, so this rollout stops the old container before it starts the new one", mount.Source, mount.Target)
			old, _ := c.before.Service(service.Name)
			shared := slices.ContainsFunc(old.Task.Mounts, func(m swarm.Mount) bool { return m.WorkTree && m.Target == mount.Target })
			if !shared && (service.Replicas > 1 || service.Mode.PerNode()) {
				text += "; on each node, only the data of the first replica to be replaced is copied"
			}
			file, line := c.place(service.Name, "volumes")
			c.loaded.Findings = append(c.loaded.Findings, swarm.Finding{
				Rule: "services." + service.Name + ".volumes", Class: swarm.Warned, Service: service.Name, File: file, Line: line, Text: text,
			})
		}
	}
}

// inherited returns the service's volume mounts that will be seeded from an old container. It
// compares the service with every revision that may still be running, because an unfinished rollout
// leaves containers of the previous revision.
func (c *candidate) inherited(service swarm.Service) []swarm.Mount {
	var mounts []swarm.Mount
	for _, stack := range c.pins {
		old, found := stack.Service(service.Name)
		if !found || service.PreStart != nil {
			continue
		}
		for _, mount := range policy.Inherited(old, service) {
			if !slices.ContainsFunc(mounts, func(m swarm.Mount) bool { return m.Target == mount.Target }) {
				mounts = append(mounts, mount)
			}
		}
	}
	return mounts
}
