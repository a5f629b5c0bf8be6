package manager

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// warnOfSplitData adds a warning if the Compose file suggests that services or replicas share data,
// but each would in fact see its own copy.
func (c *candidate) warnOfSplitData(view *store.View) {
	warn := func(service, key, text string) {
		file, line := c.place(service, key)
		c.loaded.Findings = append(c.loaded.Findings, swarm.Finding{
			Rule: "services." + service + "." + key, Class: swarm.Warned, Service: service, File: file, Line: line, Text: text,
		})
	}
	for _, service := range c.stack.Services {
		if text := scaleWarning(c.before, service); text != "" {
			warn(service.Name, "deploy", text)
		}
	}
	apart := func(a, b *swarm.Service) bool {
		fitsBoth := func(node swarm.Node) bool { return a.Fits(&node) && b.Fits(&node) }
		excluded := !slices.Equal(a.Constraints, b.Constraints) && !slices.ContainsFunc(view.Nodes(), fitsBoth)
		scatters := max(a.Replicas, b.Replicas) > 1 && !a.WritesFolders() && !b.WritesFolders() // as for a directory in /tmp
		return excluded || scatters && len(view.Nodes()) > 1 || status.RunApart(view.Tasks(c.found.Name), a.Name, b.Name)
	}
	for _, finding := range status.SharedPathWarnings(c.stack.WithoutPreStart(), apart) {
		warn(finding.Service, "volumes", finding.Text)
	}
}

// scaleWarning returns a warning if the commit adds replicas that start empty to a service that was the only
// writer of its data, and "" otherwise.
func scaleWarning(before *swarm.Stack, service swarm.Service) string {
	old, _ := before.Service(service.Name)
	_, singleWriter := old.WritesAlone()
	singleWriter = singleWriter || old.Replicas <= 1 && !old.Mode.PerNode() && len(old.Task.ImplicitVolumes()) > 0
	if !singleWriter || service.Replicas <= 1 && !service.Mode.PerNode() {
		return ""
	}
	return singlewriter.SplitWarning(&service)
}
