package manager

import (
	"fmt"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/util/shellwords"
	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// excludedDirectories warns of each service whose constraints exclude a node that has its data in a host directory.
func (c *candidate) excludedDirectories(view *store.View) (warnings []swarm.Finding) {
	claims := view.HostDirectoriesOf(c.found.Name)
	for _, service := range c.stack.WithoutPreStart().Services {
		for _, claim := range claims.To(hostdir.Local(hostdir.Data(&service), &service, view.Nodes())...) {
			node, member := view.Node(claim.Node)
			if claim.Service.Name() != service.Name || !claim.HasData() || !member || service.Fits(&node) || service.Mode.PerNode() {
				continue
			}
			f := swarm.Finding{Rule: "services." + service.Name + ".deploy", Class: swarm.Warned, Service: service.Name}
			f.File, f.Line = c.place(service.Name, "deploy")
			f.Text = fmt.Sprintf("%s has data in the host directory %s on %s, which its constraints exclude. It starts on another node only "+
				"once that has the files, or after `gitswarm volume abandon %s`", service.Name, claim.Path, state.Hostname(view, node.ID), shellwords.Quote(claim.Path))
			warnings = append(warnings, f)
			break
		}
	}
	c.loaded.HideFindings(warnings)
	return warnings
}
