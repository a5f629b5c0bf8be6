package reconciler

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Compare names what the cluster would do otherwise if it ran one content in
// place of the other, by service: "web: command, health". It returns nothing if
// they come to the same, though their digests may differ.
func Compare(from, to *swarm.Stack) (differences []string) {
	note := func(name, what string) {
		if what != "" {
			differences = append(differences, name+": "+what)
		}
	}
	for _, service := range to.Services {
		old, had := from.Service(service.Name)
		if !had {
			note(service.Name, "added")
			continue
		}
		changed := []string{fields(old.Task, service.Task), fields(effect(old), effect(service))}
		note(service.Name, strings.Join(slices.DeleteFunc(changed, func(s string) bool { return s == "" }), ", "))
	}
	for _, service := range from.Services {
		if _, still := to.Service(service.Name); !still {
			note(service.Name, "removed")
		}
	}
	own := [2]swarm.Stack{{Networks: from.Networks, Volumes: from.Volumes}, {Networks: to.Networks, Volumes: to.Volumes}}
	note("the stack", fields(own[0], own[1]))
	return differences
}

// effect is what a service says beside its tasks' spec, without what is for
// people or was told by a registry. The order of a service with volumes is left
// out: the release that brought them may have had to stop it first.
func effect(service swarm.Service) swarm.Service {
	if mountsVolume(&service) {
		service.Update.Order, service.Rollback.Order = "", ""
	}
	for _, policy := range []*swarm.RolloutPolicy{&service.Update, &service.Rollback} {
		if policy.Order == swarm.AutoOrder { // releases up to 0.5.0 stored this instead; it comes with the next commit
			policy.Order = swarm.StopFirst
		}
	}
	if service.Update.Order == swarm.StartFirst { // releases up to 0.4.0 did not default to this order
		service.Rollback.Order = ""
	}
	service.Names, service.AwaitsPorts = nil, false // they come with the next commit, and take nothing away
	service.Task, service.Spec, service.Line, service.Image = swarm.TaskSpec{}, "", 0, swarm.ImageFacts{}
	service.Env, service.SealedRest, service.UnsetEnv = nil, "", nil
	return service
}
