package dns

import "github.com/gitswarm/gitswarm/swarm"

// readiness orders services by their ability to accept connections.
type readiness uint8

const (
	stopped readiness = iota + 1
	starting
	healthy
)

// readinessOf expects a service without healthy tasks to list its starting tasks as backends too.
func readinessOf(s swarm.AssignedService) readiness {
	switch {
	case len(s.Backends) == 0:
		return stopped
	case len(s.Starting) > 0:
		return starting
	}
	return healthy
}

// mostReady returns owner, or the services of its stack that have the same name and are more ready, as
// during a rename that keeps the old name as an alias. It also reports whether the stack has several
// services with the name. Other stacks never count, so they cannot capture a name while its owner is down.
func mostReady(owner meaning, all []meaning) (serving []meaning, shared bool) {
	serving = []meaning{owner}
	for _, m := range all {
		if owner.readiness == 0 || m.readiness == 0 || m.by == owner.by || m.by.Stack() != owner.by.Stack() {
			continue
		}
		shared = true
		if m.readiness > serving[0].readiness {
			serving = append(serving[:0], m)
		} else if m.readiness == serving[0].readiness && m.readiness > owner.readiness {
			serving = append(serving, m)
		}
	}
	return serving, shared
}
