package reconciler

import (
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// A service whose depends_on says restart: true is replaced whenever an
// explicit operation replaces the other one: a commit that changes it, or
// `gitswarm restart`. What a restart policy or a lost node does is none. So its
// spec names the other's: a new one is a new spec for both, which rolls out,
// fails and goes back as any does. Jobs follow nobody: they run again for a
// change of their own.

// Ordered returns the services of a stack, each after those that it follows.
func Ordered(stack *swarm.Stack) []*swarm.Service {
	edges := acyclic(stack)
	ordered := make([]*swarm.Service, 0, len(stack.Services))
	var visit func(service *swarm.Service)
	visit = func(service *swarm.Service) {
		if slices.Contains(ordered, service) {
			return
		}
		for _, other := range followed(stack, edges, service) {
			visit(other)
		}
		ordered = append(ordered, service)
	}
	for i := range stack.Services {
		visit(&stack.Services[i])
	}
	return ordered
}

// Follows returns the specs of those that a service of the stack follows, by
// name, as they are now; nil if it follows none.
func Follows(stack *swarm.Stack, service *swarm.Service) map[string]swarm.Digest {
	var specs map[string]swarm.Digest
	for _, other := range followed(stack, acyclic(stack), service) {
		if specs == nil {
			specs = make(map[string]swarm.Digest)
		}
		specs[other.Name] = other.Spec
	}
	return specs
}

// WithFollowers returns names of services and of all that follow them, sorted.
func WithFollowers(stack *swarm.Stack, names []string) []string {
	all := slices.Clone(names)
	edges := acyclic(stack)
	for _, service := range Ordered(stack) {
		if slices.ContainsFunc(followed(stack, edges, service), func(other *swarm.Service) bool { return slices.Contains(all, other.Name) }) {
			all = append(all, service.Name)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// followed returns the services that one follows.
func followed(stack *swarm.Stack, edges map[string][]swarm.Dependency, service *swarm.Service) []*swarm.Service {
	others := stack.PreStartSteps(service.Name) // a changed step replaces the replicas, as in Docker Compose
	if service.Mode.Job() {
		return others
	}
	for _, dependency := range edges[service.Name] {
		at := slices.IndexFunc(stack.Services, func(other swarm.Service) bool { return other.Name == dependency.Service })
		if dependency.Restart && at >= 0 {
			others = append(others, &stack.Services[at])
		}
	}
	return others
}

// followsAnew says that nothing but what it follows changed for a service, or "".
func followsAnew(from, want *swarm.Service) string {
	if fields(from.Task, want.Task) != composeKeys["Follows"] {
		return ""
	}
	for _, name := range slices.Sorted(maps.Keys(want.Task.Follows)) {
		if from.Task.Follows[name] != want.Task.Follows[name] {
			return "it restarts with " + name
		}
	}
	return "it no longer restarts with other services"
}
