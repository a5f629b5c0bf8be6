// Package scale decides when an operator's scale of a service ends. It proposes nothing.
//
// A scale belongs to the revision that it was set on, and passes to each later one that leaves the service
// alone. A revision that changes the service rolls out with its own number of replicas, but ends the scale
// only by becoming healthy, so a failure returns to the scaled stack.
package scale

import (
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// A Revision is a stack as one commit defines it. Stack is nil if there is no such revision.
type Revision struct {
	Commit swarm.Revision
	Stack  *swarm.Stack
}

// Ends returns the record's ScaleEnds once next is accepted in place of the current revisions.
func Ends(record swarm.StackRecord, next Revision, current ...Revision) map[string]swarm.ServiceVersion {
	ends := make(map[string]swarm.ServiceVersion)
	replaces := slices.ContainsFunc(current, func(r Revision) bool { return r.Stack != nil })
	for name := range record.Scale {
		service, exists := next.Stack.Service(name)
		inherits := false
		for _, revision := range current {
			if old, had := revision.Stack.Service(name); had {
				_, scaled := record.ReplicasOf(&old)
				untouched := revision.Commit == next.Commit || renamesImages(revision.Stack, next.Stack) && sameButNames(old, service)
				inherits = inherits || scaled && keepsScale(old, service, untouched)
			}
		}
		if exists && replaces && !inherits {
			ends[name] = swarm.VersionOf(&service)
		}
	}
	return ends
}

// keepsScale reports whether a definition inherits the scale of an older one. New variables, secrets or
// images for a service that no commit touched end it only if they change the number of replicas.
func keepsScale(old, next swarm.Service, untouched bool) bool {
	return (untouched || old.Spec == next.Spec) && old.Replicas == next.Replicas && old.Mode == next.Mode
}

// renamesImages reports whether built images get new names, which happens when their stack is renamed.
func renamesImages(old, next *swarm.Stack) bool {
	return slices.ContainsFunc(old.Services, func(before swarm.Service) bool {
		after, _ := next.Service(before.Name)
		return before.BuildID != "" && after.BuildID != "" && before.Task.Image != after.Task.Image
	})
}

// sameButNames compares two definitions without what follows from the name and directory of their stack.
// That includes a built image, which is built again in the new directory.
func sameButNames(old, next swarm.Service) bool {
	encode := func(service swarm.Service) ([]byte, error) {
		task := service.Task
		if service.BuildID != "" {
			task.Image, task.Manifest = "", ""
		}
		task.Follows, task.Files = nil, slices.Clone(task.Files)
		for i := range task.Files {
			task.Files[i].Name = ""
		}
		return codec.Encode(task)
	}
	before, beforeErr := encode(old)
	after, afterErr := encode(next)
	return beforeErr == nil && afterErr == nil && slices.Equal(before, after)
}

// Ended returns the services whose scale ends because a stack has become healthy, sorted.
func Ended(record swarm.StackRecord, healthy *swarm.Stack) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(record.ScaleEnds)), func(name string) bool {
		service, _ := healthy.Service(name)
		return swarm.VersionOf(&service) != record.ScaleEnds[name]
	})
}
