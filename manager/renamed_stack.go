package manager

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// askIfRenamed requires approval for a new stack that may be an existing stack under a new name.
// After such a rename, the new stack's volumes would start empty and the old stack's volumes would
// be deleted.
func (r *renderer) askIfRenamed(view *store.View, c *candidate) {
	for _, volume := range c.stack.Volumes {
		if volume.External {
			continue
		}
		orphan, node := r.findOrphanedVolume(view, c, volume.Name)
		if orphan == "" {
			continue
		}
		was := swarm.ServiceID(orphan).Stack()
		c.ask(fmt.Sprintf("this new stack would start with an empty volume %s, while removed stack %s leaves data in volume %s on %s", volume.Name, was, orphan, node),
			fmt.Sprintf("if this is a rename, add `name: %s` to the Compose file to keep the name and the data", was))
		return
	}
}

// askIfLocalRenamed requires approval if git gives a stack another name than `up` did, because it
// would start with empty volumes.
func (c *candidate) askIfLocalRenamed(view *store.View) {
	if c.endangers || c.origin.Source == "" || len(c.stack.Volumes) == 0 {
		return
	}
	for _, volume := range view.Volumes() {
		local, _ := view.Stack(swarm.ServiceID(volume.ID).Stack())
		if local.Applied.Local() && local.Name != c.found.Name && local.Path == c.found.Dir {
			c.ask(fmt.Sprintf("this stack would not use the volumes of %s, which `gitswarm up` started", local.Name),
				fmt.Sprintf("to keep the data, add `name: %s` to the Compose file", local.Name))
			return
		}
	}
}

// findOrphanedVolume looks for a volume with the given name whose stack was removed by this or an
// earlier commit. It returns the volume and its node.
func (r *renderer) findOrphanedVolume(view *store.View, c *candidate, name string) (swarm.VolumeID, string) {
	for _, volume := range view.Volumes() {
		stack := swarm.ServiceID(volume.ID).Stack()
		removed := !volume.Orphan.IsZero() || slices.ContainsFunc(c.removed, func(s swarm.StackRecord) bool { return s.Name == stack })
		if !removed || stack == c.found.Name || volume.ID != swarm.NewVolumeID(stack, name) || !volume.Dropped.IsZero() || volume.Moved() || volume.Asked {
			continue
		}
		if node := r.holdsData(view, volume.ID, false); node != "" {
			return volume.ID, node
		}
	}
	return "", ""
}

// refuseRenameOverKeys rejects a rename that would replace keys that are kept or were imported under
// the new name, and reports whether it did.
func (c *candidate) refuseRenameOverKeys(view *store.View) bool {
	was, name := c.stack.Was, c.found.Name
	_, exists := view.Stack(was)
	if !exists || c.record.Accepted.Content != "" || view.Keyspace(was).Index == 0 || view.Keyspace(name).KeyCount() == 0 {
		return false
	}
	c.refuse(swarm.ProblemLoad, fmt.Sprintf("the keys of stack %s would replace those that are stored for %s; "+
		"save them with `gitswarm kv export %[2]s`, delete them with `gitswarm kv rm %[2]s --all`, and push again", was, name))
	return true
}
