package quorum

import (
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/swarm"
)

// Implied returns the groups that a stack has without x-gitswarm.quorum: the names of each one's services, by the
// name of the group. They are the Candidates, and the services whose replicas are the members of a cluster.
func Implied(stack *swarm.Stack) map[string][]string {
	groups := make(map[string][]string)
	for _, set := range Candidates(stack) {
		groups[freeName(stack, set)] = set
	}
	for i := range stack.Services {
		service := &stack.Services[i]
		taken := func(s swarm.Service) bool { return s.Quorum == service.Name }
		if couldJoin(service) && service.Replicas > 1 && replicasCluster(service) && !slices.ContainsFunc(stack.Services, taken) {
			groups[service.Name] = []string{service.Name}
		}
	}
	return groups
}

// replicasCluster reports whether the replicas of a service are the members of a cluster. Members get data of their
// own, so a cluster's setting is not enough: a client can have one too, and so can a database that is meant to be alone.
func replicasCluster(service *swarm.Service) bool {
	if !slices.ContainsFunc(service.Task.Mounts, writes) {
		return false
	}
	_, database := dbserver.Of(service)
	_, bySlot := service.WritesSlotDirectoryAlone()
	switch c := newCandidate(service); {
	case bySlot:
		return c.clustered || service.Update.Parallelism != 1
	case service.MaxPerNode == 1:
		return c.clustered
	case database:
		return c.configured && service.Task.Templates // its replicas have names of their own
	default:
		return c.configured && service.Task.Templates || isClusteredImage(path.Base(repository(service)))
	}
}

// freeName returns a name for the group of a set that no other set or group of the stack has.
func freeName(stack *swarm.Stack, set []string) string {
	name := stem(set[0])
	taken := slices.ContainsFunc(stack.Services, func(s swarm.Service) bool {
		return s.Quorum == name || stem(s.Name) == name && !slices.Contains(set, s.Name)
	})
	if taken || len(name) < 2 {
		return set[0]
	}
	return name
}
