package manager

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/swarm"
)

// askForOverride requires one approval before a file such as compose.override.yaml is deployed only because of its
// name. It is usually meant for development, where it publishes ports and replaces passwords.
func (r *renderer) askForOverride(_ context.Context, _ *proposal, c *candidate) {
	if !c.proceeds() || c.found.Override == "" || c.preview || c.workTree != nil || c.fromDocker || !r.store.Speaks(swarm.DefaultsLevel) {
		return
	}
	former, _ := r.store.View().Stack(c.former)
	known := deploysOverride(c.record) || deploysOverride(former) || c.approved || c.approvedBeforeBuild()
	if c.head.Override = true; known {
		return
	}
	text := c.found.Override + " is merged into the stack because of its name"
	if opened := newPorts(c.before, c.stack); len(opened) > 0 {
		text += ", and this change publishes " + prose.List(opened, 5)
	}
	c.ask("if it is for development, remove it from git", swarm.Risk{Code: swarm.RiskOverrideFile, Data: c.found.Override, Text: text})
}

// deploysOverride reports whether a stack has been deployed with such a file. Release 0.5.0 only left a warning.
func deploysOverride(record swarm.StackRecord) bool {
	warned := slices.ContainsFunc(record.Warnings, func(f swarm.Finding) bool { return f.Rule == "override" })
	return record.Accepted.Override || revisions.Base(record).Override || warned && record.Problem == nil
}

// newPorts describes the ports that a stack publishes and its earlier revision, which may be nil, does not.
func newPorts(before, stack *swarm.Stack) (opened []string) {
	for _, service := range stack.Services {
		old, _ := before.Service(service.Name)
		for _, port := range slices.Concat(service.Ports, service.Task.HostPorts) {
			if !slices.Contains(slices.Concat(old.Ports, old.Task.HostPorts), port) {
				opened = append(opened, fmt.Sprintf("port %d of %s", port.Target, service.Name))
			}
		}
	}
	return opened
}
