package cutover

import (
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// checkNotBuilt refuses a stack with built services. A move applies the stack several times with
// different files, and each time could start a build while the services are stopped.
func checkNotBuilt(stack swarm.Stack) error {
	for _, service := range stack.Services {
		if service.Build != nil {
			return fmt.Errorf("service %s would be built during the downtime; upload its current image with `gitswarm image push`, "+
				"and use that as image:, without pull_policy: build, until the move is done", service.Name)
		}
	}
	return nil
}
