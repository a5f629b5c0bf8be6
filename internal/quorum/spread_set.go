package quorum

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// zoneKey is the failure domain of a group that has no placement preferences.
const zoneKey = "node.labels.zone"

// SpreadSet is the services whose replicas are kept apart from each other.
type SpreadSet struct {
	Services []string // in the stack's order
	Keys     []string // failure domains, from the largest to the smallest

	// Group is set for a quorum group and for services that look like one. Different nodes then
	// matter more than different zones: a node fails far more often, and every reboot takes one away.
	Group bool
}

// SpreadSetOf returns the set that a service of the stack belongs to. The members of a group share the
// preferences of the first one that has any, so that they agree on what is better.
func SpreadSetOf(stack *swarm.Stack, service *swarm.Service) SpreadSet {
	var lookAlikes []string
	if service.Quorum == "" {
		if lookAlikes = lookAlikesOf(stack, service); lookAlikes == nil {
			return SpreadSet{Services: []string{service.Name}, Keys: service.Spread}
		}
	}
	set := SpreadSet{Group: true}
	for i := range stack.Services {
		member := &stack.Services[i]
		if service.Quorum != "" && member.Quorum == service.Quorum || slices.Contains(lookAlikes, member.Name) {
			set.Services = append(set.Services, member.Name)
			if len(set.Keys) == 0 {
				set.Keys = member.Spread
			}
		}
	}
	if len(set.Keys) == 0 {
		set.Keys = []string{zoneKey}
	}
	return set
}

func lookAlikesOf(stack *swarm.Stack, service *swarm.Service) []string {
	if service.Replicas != 1 {
		return nil
	}
	for _, names := range Candidates(stack) {
		if slices.Contains(names, service.Name) {
			return names
		}
	}
	return nil
}
