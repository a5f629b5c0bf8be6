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
		problem := Problem{Code: codeHTTPPortInUse, Subject: names[0], Text: "cannot serve HTTP routes on " + text, Command: "gitswarm node inspect " + names[0]}
		if len(names) > 1 {
			problem.Text = "and " + FirstFew(names[1:]) + " cannot serve HTTP routes on " + text
		}
		found = append(found, problem)
	}
	return found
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
