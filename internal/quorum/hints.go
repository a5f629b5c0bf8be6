package quorum

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Hints warns of replicas that look like a quorum group but are in none, and that an update stops
// together. Affected returns how many replicas of a service the change at hand starts or replaces, and
// place returns where the Compose file has a key of a service.
func Hints(stack *swarm.Stack, affected func(*swarm.Service) int, place func(service, key string) (file string, line int)) (hints []swarm.Finding) {
	add := func(service, text string) {
		hint := swarm.Finding{Rule: "services." + service + ".x-gitswarm.quorum", Class: swarm.Warned, Service: service, Text: text}
		hint.File, hint.Line = place(service, "image")
		hints = append(hints, hint)
	}
	for _, set := range Candidates(stack) {
		changed := slices.DeleteFunc(slices.Clone(set), func(name string) bool { return affected(find(stack, name)) == 0 })
		if overlap(stack, changed) {
			add(set[0], fmt.Sprintf("%s and %s look like members of one cluster, and stop together in an update; "+
				"to replace them one at a time, add this line to each: x-gitswarm: {quorum: %s}",
				strings.Join(set[:len(set)-1], ", "), set[len(set)-1], freeName(stack, set)))
		}
	}
	for i := range stack.Services {
		service := &stack.Services[i]
		if couldJoin(service) && service.Update.Parallelism != 1 && affected(service) > 1 && replicasCluster(service) {
			add(service.Name, fmt.Sprintf("the replicas of %s look like members of one cluster, and stop together in an update with parallelism %d; "+
				"to replace them one at a time, add this line: x-gitswarm: {quorum: true}", service.Name, service.Update.Parallelism))
		}
	}
	return hints
}

// replicasCluster reports whether each replica of a service has its own data, or is configured for clustering.
func replicasCluster(service *swarm.Service) bool {
	first, second := service.Task.For(swarm.TemplateValues{Slot: 1}), service.Task.For(swarm.TemplateValues{Slot: 2})
	for i, m := range first.Mounts {
		if writes(m) && (m.Source != second.Mounts[i].Source || m.Subpath != second.Mounts[i].Subpath) {
			return true
		}
	}
	return slices.ContainsFunc(service.Task.Mounts, writes) && newCandidate(service).clustered
}

// overlap reports whether depends_on lets two of the services be down at the same time.
func overlap(stack *swarm.Stack, names []string) bool {
	for i, a := range names {
		for _, b := range names[:i] {
			if !awaitsHealth(stack, a, b) && !awaitsHealth(stack, b, a) {
				return true
			}
		}
	}
	return false
}

// awaitsHealth reports whether a service starts only once another is healthy.
func awaitsHealth(stack *swarm.Stack, name, other string) bool {
	for queue, i := []string{name}, 0; i < len(queue); i++ {
		service, _ := stack.Service(queue[i])
		for _, d := range service.DependsOn {
			if d.Service == other && d.Condition == swarm.ServiceHealthy {
				return true
			}
			if !slices.Contains(queue, d.Service) {
				queue = append(queue, d.Service)
			}
		}
	}
	return false
}

// freeName suggests a name for the group of a set that no other set or group of the stack has.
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
