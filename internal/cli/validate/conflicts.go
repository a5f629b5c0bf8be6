package validate

import (
	"fmt"
	"strings"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// conflicts finds the published ports and host names that several stacks of one environment want. They are
// warnings, because a grant can share a host name, and a directory can hold stacks for different clusters.
type conflicts struct {
	ports map[int][]portClaim        // by published port
	hosts map[string]swarm.ServiceID // the first service with each name, in lowercase
}

type portClaim struct {
	service swarm.ServiceID
	port    swarm.Port
}

func newConflicts() conflicts {
	return conflicts{ports: map[int][]portClaim{}, hosts: map[string]swarm.ServiceID{}}
}

// add notes what a stack wants, and warns of what an earlier stack wants too.
func (c conflicts) add(stack swarm.Stack, place policy.Place) (found []swarm.Finding) {
	for _, service := range stack.Services {
		id := swarm.NewServiceID(stack.Name, service.Name)
		warn := func(key, format string, args ...any) {
			file, line := place(service.Name, key)
			found = append(found, swarm.Finding{
				Rule: "services." + service.Name + "." + key, Class: swarm.Warned, Service: service.Name, File: file, Line: line,
				Text: fmt.Sprintf(format, args...),
			})
		}
		for _, port := range service.Ports {
			if holder := c.claimPort(id, port); holder != "" {
				warn("ports", "%s publishes port %d too, and a cluster deploys only one of the two; publish a different port",
					holder, port.Published)
			}
		}
		for _, host := range c.claimHosts(id, service.Routes) {
			grant := swarm.Grant{Stack: stack.Name, Service: service.Name, Rule: "host-name", Value: host}
			warn("x-gitswarm.http", "%s uses the host name %s too; use a different one, or allow sharing it with `%s`",
				c.hosts[host], host, grant.Command())
		}
	}
	return found
}

// claimPort returns the service of another stack that has the port.
func (c conflicts) claimPort(id swarm.ServiceID, port swarm.Port) swarm.ServiceID {
	number := int(port.Published)
	if number == 0 { // the cluster chooses a free one
		return ""
	}
	for _, other := range c.ports[number] {
		if other.service.Stack() != id.Stack() && other.port.Excludes(port) {
			return other.service
		}
	}
	c.ports[number] = append(c.ports[number], portClaim{id, port})
	return ""
}

// claimHosts returns the host names that another stack has. Traefik labels count only if the cluster reads them.
func (c conflicts) claimHosts(id swarm.ServiceID, routes []swarm.Route) (taken []string) {
	seen := map[string]bool{}
	for _, route := range routes {
		if route.Labels {
			continue
		}
		for _, host := range route.Rule.Hosts() {
			host = strings.ToLower(host)
			if holder, held := c.hosts[host]; !held {
				c.hosts[host] = id
			} else if holder.Stack() != id.Stack() && !seen[host] {
				taken, seen[host] = append(taken, host), true
			}
		}
	}
	return taken
}

// secondServers refuses the services that would open the files of another database server, as a cluster without
// the stack does. Only a cluster can recognize a database whose image has an unknown name.
func secondServers(stack swarm.Stack, place policy.Place) (found []swarm.Finding) {
	servers := singlewriter.Servers{Stack: &stack, Replicas: func(s *swarm.Service) int { return s.Replicas }}
	for _, conflict := range servers.Conflicts() {
		found = append(found, conflict.Refusal(place))
	}
	return found
}
