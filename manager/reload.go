package manager

import (
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// keepFollowed returns the spec digests of the dependencies that the service follows. The service
// restarts when one of these digests changes. If a dependency only reloads files in place, its
// previous digest is kept so that the service does not restart.
func keepFollowed(stack *swarm.Stack, service *swarm.Service, before []*swarm.Stack) map[string]swarm.Digest {
	follows := reconciler.Follows(stack, service)
	for name := range follows {
		other, _ := stack.Service(name)
		built := swarm.IsClusterImage(other.Task.Image)
		if other.OnChange.Signal == "" && !built {
			continue
		}
		for _, earlier := range before {
			prev, _ := earlier.Service(service.Name)
			prevOther, found := earlier.Service(name)
			same := other.OnChange.Signal != "" && reconciler.SameButContents(&prevOther.Task, &other.Task) ||
				built && prevOther.Spec == other.Spec // its image may have been rebuilt in place
			if followed := prev.Task.Follows[name]; found && followed != "" && same {
				follows[name] = followed
				break
			}
		}
	}
	return follows
}
