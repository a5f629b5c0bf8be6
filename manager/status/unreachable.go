package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// unreachable explains why some clients cannot reach a service even if its tasks are healthy, or
// returns "". The second result is true if only a person can fix the problem.
func (s Snapshot) unreachable(r swarm.StackRecord, service swarm.Service) (cause string, final bool) {
	id := swarm.NewServiceID(r.Name, service.Name)
	for _, route := range service.Routes {
		if reason := s.ClosedReason(id, route); reason != "" {
			return closedRoutes(id, []string{route.Name}, reason).Text, route.Closed != ""
		}
	}
	for i := range s.Nodes {
		node := &s.Nodes[i]
		if _, found := slices.BinarySearch(node.Description.Unserved.Services, id); found && node.State != swarm.NodeDown {
			return fmt.Sprintf("node %s does not serve %s: %s", s.Hostname(node.ID), id.Name(), node.Description.Unserved.Reason), false
		}
	}
	if cause := cmp.Or(s.firewalled(r, service), s.lacksProxy(r, service), s.incompleteData(r, service), s.lacksDomain(r, service)); cause != "" {
		return cause, true
	}
	return s.failsRequests(r, service)
}

// lacksDomain names a domain that a failed rollout has left with the service that was to give it up, or returns "".
func (s Snapshot) lacksDomain(r swarm.StackRecord, service swarm.Service) string {
	if r.Rollout.Phase != swarm.PhaseFailed {
		return ""
	}
	id := swarm.NewServiceID(r.Name, service.Name)
	for _, route := range service.Routes {
		for _, host := range route.Rule.Hosts() {
			if owners := s.servicesOfDomain(host); len(owners) > 0 && !slices.Contains(owners, id) {
				return fmt.Sprintf("%s: %s still leads to %s, because the rollout failed", service.Name, host, owners[0])
			}
		}
	}
	return ""
}

func (s Snapshot) servicesOfDomain(host string) (ids []swarm.ServiceID) {
	for _, e := range s.Endpoints {
		if slices.ContainsFunc(e.Routes, func(route swarm.Route) bool { return slices.Contains(route.Rule.Hosts(), host) }) {
			ids = append(ids, e.Service)
		}
	}
	return ids
}

// unservedProblem reports the services for which a node failed to configure networking.
func (s nodeProblems) unservedProblem(node swarm.Node) []Problem {
	unserved := node.Description.Unserved
	if len(unserved.Services) == 0 || node.State == swarm.NodeDown {
		return nil
	}
	var names []string
	for _, id := range unserved.Services {
		names = append(names, string(id))
	}
	name := s.Hostname(node.ID)
	text := fmt.Sprintf("does not serve %s: %s. Run the following on %s", FirstFew(names), unserved.Reason, name)
	affected := &origin{reason: "unserved", services: unserved.Services}
	return []Problem{{Code: codeNodeUnserved, Subject: name, Text: text, Action: commandOnly("gitswarm doctor"), origin: affected}}
}
