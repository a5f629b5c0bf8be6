// Package scale decides when an operator's scale of a service ends. It proposes nothing.
//
// A scale belongs to the revision that it was set on, and passes to each later one that leaves the service
// alone. A revision that changes the service rolls out with its own number of replicas, but ends the scale
// only by becoming healthy, so a failure returns to the scaled stack.
package scale

import (
	"maps"
	"slices"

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
	for name := range record.Scale {
		service, exists := next.Stack.Service(name)
		replaces, inherits := false, false
		for _, revision := range current {
			if old, had := revision.Stack.Service(name); had {
				_, scaled := record.ReplicasOf(&old)
				replaces, inherits = true, inherits || scaled && keepsScale(old, service, revision.Commit == next.Commit)
			}
		}
		if exists && replaces && !inherits {
			ends[name] = swarm.VersionOf(&service)
		}
	}
	return ends
}

// keepsScale reports whether a definition inherits the scale of an older one. New variables, secrets or
// images for the same commit end it only if they change the number of replicas.
func keepsScale(old, next swarm.Service, sameCommit bool) bool {
	return (sameCommit || old.Spec == next.Spec) && old.Replicas == next.Replicas && old.Mode == next.Mode
}

// Ended returns the services whose scale ends because a stack has become healthy, sorted.
func Ended(record swarm.StackRecord, healthy *swarm.Stack) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(record.ScaleEnds)), func(name string) bool {
		service, _ := healthy.Service(name)
		return swarm.VersionOf(&service) != record.ScaleEnds[name]
	})
}
