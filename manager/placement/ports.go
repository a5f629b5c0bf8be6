package placement

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// busyPorts names published ports that a program other than gitswarm listens
// on. Those that Docker gives up are none.
func busyPorts(view *store.View, stackView reconciler.View) []string {
	var found []string
	if stackView.Record.TakesPorts() {
		return nil
	}
	nodes := sync.OnceValue(view.Nodes) // most publish none
	for _, service := range stackView.Accepted.Services {
		for _, port := range service.Ports {
			for _, node := range nodes() {
				if slices.ContainsFunc(node.Description.BusyPorts, port.Excludes) {
					found = append(found, fmt.Sprintf("publish port %s of %s/%s: another process on node %s is listening on it. Stop that process or publish a different port",
						numbered(port), stackView.Record.Name, service.Name, node.Description.Hostname))
				}
			}
		}
	}
	return found
}

// doublePorts names the ports that one service publishes on every node, and
// another one in mode host on its own.
func (p *Placer) doublePorts(view *store.View, stackView reconciler.View) []string {
	var found []string
	conflict := func(service swarm.Service, port swarm.Port, with string) {
		found = append(found, fmt.Sprintf("publish port %s of %s/%s: %s. Publish a different port or remove it from that service", numbered(port), stackView.Record.Name, service.Name, with))
	}
	endpoints := sync.OnceValue(view.Endpoints)
	planned := sync.OnceValue(func() *Prospect { return p.plannedProspect(view, stackView) })
	for _, service := range stackView.Accepted.Services {
		for _, port := range service.Ports {
			if holder, node, held := p.occupancy.hostPort(port, stackView.Record.Name); held && !planned().frees(holder, port) {
				conflict(service, port, fmt.Sprintf("already in use by %s on node %s", holder, cmp.Or(node.Description.Hostname, string(node.ID))))
			}
			for _, other := range stackView.Accepted.Services {
				if slices.ContainsFunc(other.Task.HostPorts, port.Excludes) {
					conflict(service, port, other.Name+" already publishes it in host mode")
				}
			}
		}
		for _, port := range service.Task.HostPorts {
			for _, endpoint := range endpoints() {
				taken := endpoint.Service.Stack() != stackView.Record.Name && slices.ContainsFunc(endpoint.Ports, port.Excludes)
				if taken && !planned().frees(endpoint.Service, port) {
					conflict(service, port, fmt.Sprintf("already in use by %s on every node", endpoint.Service))
				}
			}
		}
	}
	return found
}

// numbered is a port in the words of people: "80/tcp".
func numbered(port swarm.Port) string {
	return fmt.Sprintf("%d/%s", port.Published, cmp.Or(port.Protocol, swarm.TCP))
}

// reservedPorts reports whether a port is no good where any number will do:
// another program listens on it on some node, a task holds it in mode host, or
// one of the services asks for that very number.
func (p *Placer) reservedPorts(view *store.View, services []swarm.Service) func(swarm.Port) bool {
	nodes := sync.OnceValue(view.Nodes)
	return func(port swarm.Port) bool {
		_, _, held := p.occupancy.hostPort(port, "")
		return held ||
			slices.ContainsFunc(nodes(), func(n swarm.Node) bool { return slices.ContainsFunc(n.Description.BusyPorts, port.SameAs) }) ||
			slices.ContainsFunc(services, func(s swarm.Service) bool {
				return slices.ContainsFunc(s.Ports, port.SameAs) || slices.ContainsFunc(s.Task.HostPorts, port.SameAs)
			})
	}
}
