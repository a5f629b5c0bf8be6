package status

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// hostPortProblems reports nodes that cannot serve HTTP routes on a port because a stack or another
// process uses it. Nodes with the same conflict share one line.
func (s nodeProblems) hostPortProblems() []Problem {
	nodes := map[string][]string{} // by conflict description
	for _, node := range s.Nodes {
		if node.State == swarm.NodeDown {
			continue
		}
		for _, text := range ingressPortConflicts(node, s.visibleName) {
			nodes[text] = append(nodes[text], s.Hostname(node.ID))
		}
	}
	var found []Problem
	for _, text := range slices.Sorted(maps.Keys(nodes)) {
		names := nodes[text]
		problem := Problem{Code: codeHTTPPortInUse, Subject: names[0], Text: "cannot serve HTTP routes on " + text, Action: inspectNode(names[0])}
		if len(names) > 1 {
			problem.Text = "and " + FirstFew(names[1:]) + " cannot serve HTTP routes on " + text
		}
		found = append(found, problem)
	}
	return found
}

// lacksProxy explains that on all nodes, other programs have the reverse proxy's ports that a service's routes need,
// or returns "". It does not count if such a program may serve the stack: through a published port, or by its
// Traefik labels.
func (s Snapshot) lacksProxy(r swarm.StackRecord, service swarm.Service) (text string) {
	if s.local || !slices.ContainsFunc(service.Routes, func(route swarm.Route) bool { return !route.Labels }) {
		return ""
	}
	serves := func(p swarm.HostPort) bool {
		behindBalancer := !p.Secure && len(s.cluster.Settings.Balancers) > 0 // which may terminate TLS
		usesPort := func(route swarm.Route) bool { return p.Secure && route.TLS || !p.Secure && route.Plain }
		return p.Answers() && (behindBalancer || slices.ContainsFunc(service.Routes, usesPort))
	}
	for _, node := range s.Nodes {
		if node.State == swarm.NodeDown || !(swarm.ClusterSettings{HTTPNodes: s.httpNodes}).AnswersHostNames(node) {
			continue
		}
		conflicts := ingressPortConflicts(node, s.visibleName)
		if len(conflicts) == 0 || slices.ContainsFunc(node.Description.HostPorts, serves) {
			return ""
		}
		if text == "" {
			text = fmt.Sprintf("no node serves the routes of %s: %s cannot listen on %s", service.Name, s.Hostname(node.ID), conflicts[0])
		}
	}
	content, known := s.ContentOf(Target(r))
	publishes := func(other swarm.Service) bool {
		return len(other.Ports)+len(other.Task.HostPorts) > 0 || other.Task.HostNet
	}
	if !known || slices.ContainsFunc(content.Services, publishes) {
		return ""
	}
	return text
}

// visibleName returns the service's name, or a placeholder if its stack is not visible in the
// snapshot.
func (s Snapshot) visibleName(service swarm.ServiceID) string {
	if _, known := s.Record(service.Stack()); !known {
		return "another stack"
	}
	return string(service)
}

// ingressPortConflicts returns one message for each port on which the node cannot serve HTTP
// routes. The message names what is using the port and explains how to free it.
func ingressPortConflicts(node swarm.Node, visibleName func(swarm.ServiceID) string) (texts []string) {
	for _, port := range node.Description.HostPorts {
		switch {
		case port.Publisher != "":
			texts = append(texts, fmt.Sprintf("port %d: it is published by %s. Remove it from the service's ports", port.Port.Published, visibleName(port.Publisher)))
		case port.Taken != "":
			texts = append(texts, fmt.Sprintf("port %d: %s. Free the port, or set http_listen and https_listen in the daemon configuration", port.Port.Published, port.Taken))
		}
	}
	return texts
}
