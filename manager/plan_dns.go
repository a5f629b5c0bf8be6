package manager

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// A dnsName is a name by which a service is found on one network.
type dnsName struct {
	network swarm.NetworkID
	name    string
}

// ambiguousNames warns about a candidate's DNS names that a deployed service of another environment
// has on the same network. It does not name that service, which the caller may not be allowed to see.
func (p *planner) ambiguousNames(ctx context.Context, c *candidate) (findings []swarm.Finding) {
	if c.stack == nil || !slices.ContainsFunc(c.stack.Networks, func(n swarm.Network) bool { return n.External }) {
		return nil
	}
	taken := make(map[dnsName]bool)
	for record := range p.view.EachStack() {
		source, _ := p.view.Source(record.Source)
		if env := source.EnvironmentName(); env == "" || env == p.source.EnvironmentName() || source.ID == p.source.ID || record.Removing {
			continue
		}
		other, err := p.content(ctx, record.Accepted.Content)
		if err != nil || other == nil {
			continue
		}
		for _, service := range other.Services {
			for _, name := range p.dnsNames(record.Name, service) {
				taken[name] = true
			}
		}
	}
	for _, service := range c.stack.WithoutPreStart().Services {
		for _, name := range p.dnsNames(c.found.Name, service) {
			if taken[name] {
				f := swarm.Finding{Rule: "services." + service.Name + ".networks", Class: swarm.Warned, Text: fmt.Sprintf(
					"on network %s, the name %s also resolves to a service of another environment; use a network per environment", name.network, name.name)}
				f.File, f.Line = c.place(service.Name, "networks")
				findings = append(findings, f)
			}
		}
	}
	return findings
}

func (p *planner) dnsNames(stack swarm.StackName, service swarm.Service) (names []dnsName) {
	exists := func(id swarm.NetworkID) bool {
		_, found := p.view.Network(id)
		return found
	}
	knownAs := func(name string) swarm.NetworkID { return swarm.NetworkKnownAs(slices.Values(p.view.Networks()), name) }
	for _, attachment := range service.Task.Networks {
		network := swarm.FindNamedNetwork(stack, attachment.Network, exists, knownAs)
		for _, name := range append([]string{service.Name}, attachment.Aliases...) {
			names = append(names, dnsName{network, name})
		}
	}
	return names
}
