package manager

import "github.com/gitswarm/gitswarm/swarm"

// plannedContents returns what a proposal makes of the stacks that it changes; see reconciler.View.Planned.
func plannedContents(change *proposal) map[swarm.StackName]*swarm.Stack {
	planned := make(map[swarm.StackName]*swarm.Stack)
	for _, record := range change.removed {
		planned[record.Name] = nil
	}
	for _, c := range change.candidates {
		if c.stack == nil {
			continue
		}
		if planned[c.found.Name] = c.stack; c.former != "" {
			planned[c.former] = nil
		}
	}
	return planned
}
