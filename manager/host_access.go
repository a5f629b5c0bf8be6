package manager

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// setHostAccess makes nodes check the host paths of a service that the commit adds or changes.
//
// An unchanged service keeps its previous setting. Otherwise an upgrade or a change of grants could
// replace its containers or prevent them from restarting. The exception is a service that has never
// been healthy. It receives new grants, because a node may be rejecting it for lack of a grant.
func (c *candidate) setHostAccess(service *swarm.Service, grants []swarm.Grant) {
	access := policy.HostAccess(c.stack.Name, *service, grants)
	if !access.Checked {
		return
	}
	regranted := false
	for _, stack := range c.pins {
		prev, found := stack.Service(service.Name)
		same := service.Task
		same.HostAccess, same.Follows = prev.Task.HostAccess, prev.Task.Follows
		if !found || !sameContainer(same, prev.Task) {
			continue
		}
		if !prev.Task.HostAccess.Checked || stack == c.healthy {
			service.Task.HostAccess = prev.Task.HostAccess
			return
		}
		regranted = regranted || !slices.Equal(access.Grants, prev.Task.HostAccess.Grants)
	}
	if service.Task.HostAccess = access; regranted {
		c.touch = touchYes
	}
}

// revokedHostAccess reports the services of a stored revision that carry a grant for host paths which
// has been revoked since. Only their nodes know whether a symlink makes them need it.
func revokedHostAccess(stack *swarm.Stack, grants []swarm.Grant) (found []swarm.Finding) {
	for _, service := range stack.Services {
		now := policy.HostAccess(stack.Name, service, grants).Grants
		for _, grant := range service.Task.HostAccess.Grants {
			if !slices.Contains(now, grant) && !slices.Contains(now, swarm.Grant{Rule: grant.Rule}) {
				grant.Stack, grant.Service = stack.Name, swarm.DeclaredService(service.Name)
				text := fmt.Sprintf("service %s was deployed with a grant that has been revoked; change the service with a commit, or run `%s`", service.Name, grant.Command())
				found = append(found, swarm.Finding{Rule: grant.Rule, Class: swarm.Refused, Service: service.Name, Text: text})
			}
		}
	}
	return found
}

// sameContainer reports whether two specs describe the same container, ignoring file contents.
func sameContainer(a, b swarm.TaskSpec) bool {
	for _, spec := range []*swarm.TaskSpec{&a, &b} {
		spec.Files = slices.Clone(spec.Files)
		for i := range spec.Files {
			spec.Files[i].Content = ""
		}
	}
	left, leftErr := containerOf(a)
	right, rightErr := containerOf(b)
	return leftErr == nil && rightErr == nil && slices.Equal(left, right)
}
