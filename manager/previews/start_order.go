package previews

import (
	"maps"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/swarm"
)

// A startOrder has, for each stack of a preview, all stacks that it may wait for, directly or indirectly.
type startOrder map[swarm.StackName]map[swarm.StackName]bool

// add records that a stack waits for another one of the preview, unless that would close a cycle.
func (o startOrder) add(stack, first swarm.StackName) {
	if o[first] == nil || first == stack || o[first][stack] {
		return
	}
	for name, awaited := range o {
		if name == stack || awaited[stack] {
			awaited[first] = true
			maps.Copy(awaited, o[first])
		}
	}
}

// startOrder returns the waits that do not come from networks. The wait for a volume that a stack takes over
// comes first, because it overrides after:.
func (b *builder) startOrder() startOrder {
	order := startOrder{}
	for _, stack := range b.members {
		order[stack.Name] = map[swarm.StackName]bool{}
	}
	for _, stack := range b.members {
		for _, volume := range stack.Volumes {
			if volume.Was != "" {
				order.add(stack.Name, previewenv.StackName(b.Name, swarm.ServiceID(volume.Was).Stack()))
			}
		}
	}
	for _, stack := range b.members {
		for _, first := range b.Topology.After[stack.Name] {
			order.add(stack.Name, first)
		}
	}
	return order
}
