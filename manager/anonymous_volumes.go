package manager

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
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

// checkAnonymousVolumes reports what follows from anonymous volumes. The loader cannot, because it does
// not know the VOLUMEs of images.
func (c *candidate) checkAnonymousVolumes() {
	for _, service := range c.stack.Services {
		finding := func(key string, class swarm.Class, text string) swarm.Finding {
			file, line := c.place(service.Name, key)
			return swarm.Finding{Rule: "services." + service.Name + "." + key, Class: class, Service: service.Name, File: file, Line: line, Text: text}
		}
		for _, dir := range policy.Unkept(service) {
			if service.Task.StorageOf(dir).Mount == nil { // the loader has reported those of the Compose file
				c.loaded.Findings = append(c.loaded.Findings, finding("image", swarm.Warned, fmt.Sprintf(
					"%s has no volume, so the data that the image stores there is in an anonymous volume, which no backup of files or standby copy includes, "+
						"and is lost if the replica's node fails; mount a volume there to keep it, or a tmpfs to discard it", dir)))
			}
		}
		mount, alone := service.WritesAnonymousDataAlone()
		if _, reported := service.WritesAlone(); !alone || reported {
			continue
		}
		const remedy = "mount a tmpfs there to discard the data, or set x-gitswarm: {overlap: true} if the application supports concurrent writers"
		switch {
		case service.Canary.Weight > 0 && service.Mode == swarm.Replicated && service.Replicas <= 1 && c.problem == nil && !c.stored:
			text := fmt.Sprintf("the canary and the old replica of %s would both write to the anonymous volume at %s; %s", service.Name, mount.Target, remedy)
			c.refuse(swarm.ProblemLoad, text, finding("x-gitswarm.canary", swarm.Refused, text))
			return
		case service.Update.Order == swarm.StartFirst || service.Rollback.Order == swarm.StartFirst:
			c.loaded.Findings = append(c.loaded.Findings, finding("deploy.update_config.order", swarm.Warned, fmt.Sprintf(
				"the new container takes over the anonymous volume at %s, so the old one stops before the new one starts; %s", mount.Target, remedy)))
		}
	}
}
