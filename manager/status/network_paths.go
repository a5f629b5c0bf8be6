package status

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// NetworkPath is a faulty connection for container traffic between two nodes.
type NetworkPath struct {
	From, To swarm.NodeID // From < To; paths are undirected because a probe needs both directions
	swarm.PathReport
}

// NetworkPaths returns the faulty paths that nodes have reported. A path that both ends report
// appears once, with the worse state. Paths to or from a node that is not ready are ignored,
// because that node is the real problem.
func NetworkPaths(nodes []swarm.Node) []NetworkPath {
	var all []NetworkPath
	var ready map[swarm.NodeID]bool
	for i := range nodes {
		node := &nodes[i]
		if len(node.Description.Paths) == 0 || node.State != swarm.NodeReady {
			continue
		}
		if ready == nil {
			ready = map[swarm.NodeID]bool{}
			for j := range nodes {
				ready[nodes[j].ID] = nodes[j].State == swarm.NodeReady
			}
		}
		for _, report := range node.Description.Paths {
			if ready[report.Node] {
				all = append(all, NetworkPath{min(node.ID, report.Node), max(node.ID, report.Node), report})
			}
		}
	}
	samePath := func(a, b NetworkPath) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To), number(a.Encrypted)-number(b.Encrypted))
	}
	slices.SortStableFunc(all, func(a, b NetworkPath) int { return cmp.Or(samePath(a, b), pathSeverity(b.State)-pathSeverity(a.State)) })
	return slices.CompactFunc(all, func(a, b NetworkPath) bool { return samePath(a, b) == 0 })
}

func pathSeverity(state swarm.PathState) int {
	return slices.Index([]swarm.PathState{swarm.PathUnknown, swarm.PathBlocked}, state) + 1
}

// pathProblems reports blocked paths between nodes. Each path is reported under whichever of its
// two nodes has more blocked paths. A node's paths with the same cause share one line.
func (s Snapshot) pathProblems() []Problem {
	// Nodes probe WireGuard even if all networks are plaintext.
	plaintext := len(s.Networks) > 0 || s.cluster.Settings.Plaintext
	plaintext = plaintext && !slices.ContainsFunc(s.Networks, func(n swarm.AllocatedNetwork) bool { return n.Encrypted })
	blocked := slices.DeleteFunc(NetworkPaths(s.Nodes), func(p NetworkPath) bool { return p.State != swarm.PathBlocked || p.Encrypted && plaintext })
	if len(blocked) == 0 {
		return nil
	}
	degree, nodes := map[swarm.NodeID]int{}, map[swarm.NodeID]swarm.Node{}
	for _, path := range blocked {
		degree[path.From]++
		degree[path.To]++
	}
	for _, node := range s.Nodes {
		nodes[node.ID] = node
	}
	type line struct{ node, text string }
	peers := map[line][]string{}
	for _, path := range blocked {
		node, peer := nodes[path.From], nodes[path.To]
		if cmp.Or(degree[peer.ID]-degree[node.ID], peer.Joined.Compare(node.Joined)) > 0 {
			node, peer = peer, node
		}
		at := line{s.Hostname(node.ID), blockedText(path, node, peer)}
		peers[at] = append(peers[at], s.Hostname(peer.ID))
	}
	var found []Problem
	for at, names := range peers {
		slices.Sort(names)
		text := fmt.Sprintf("cannot exchange container traffic with %s: %s", strings.ReplaceAll(FirstFew(names), ";", ","), at.text)
		found = append(found, Problem{Code: codePathBlocked, Subject: at.node, Text: text, Action: inspectNode(at.node)})
	}
	slices.SortFunc(found, func(a, b Problem) int { return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Text, b.Text)) })
	return found
}

// blockedText returns the likely cause of a blocked path and how to fix it.
func blockedText(path NetworkPath, a, b swarm.Node) string {
	switch {
	case strings.Contains(a.Description.DataPath, ":") != strings.Contains(b.Description.DataPath, ":"):
		return "one advertises IPv4 and the other IPv6. Use the same address family for --data-path"
	case path.Encrypted:
		return fmt.Sprintf("WireGuard packets for encrypted networks are dropped. Open %d/udp between the nodes in every firewall", path.Port)
	}
	return fmt.Sprintf("VXLAN packets are dropped. Open %d/udp between the nodes in every firewall", path.Port)
}

// evaluatePaths finds the worst faulty network path that a service depends on and records it in the
// tally. Replicas that other nodes cannot reach do not count as serving, even if they are healthy.
func (s Snapshot) evaluatePaths(sum *tally, r swarm.StackRecord, service swarm.Service, tasks []swarm.Task) {
	paths := slices.DeleteFunc(NetworkPaths(s.Nodes), func(p NetworkPath) bool { return pathSeverity(p.State) == 0 })
	if len(paths) == 0 {
		return
	}
	needs := s.pathsNeeded(r, service, tasks)
	if paths = slices.DeleteFunc(paths, func(p NetworkPath) bool { return !needs(p) }); len(paths) == 0 {
		return
	}
	worst := slices.MaxFunc(paths, func(a, b NetworkPath) int { return pathSeverity(a.State) - pathSeverity(b.State) })
	between := fmt.Sprintf("%d/udp between %s and %s", worst.Port, s.Hostname(worst.From), s.Hostname(worst.To))
	text := service.Name + ": " + between + " is being probed"
	if sum.probing = worst.State != swarm.PathBlocked; !sum.probing {
		text = service.Name + ": " + between + " is blocked"
		sum.unreachable, sum.final = text, true // likely the cause of any other failures
	}
	sum.waits = append(sum.waits, text)
}

// probingProblems explains why the health of a stack is unknown although its nodes report.
func (s Snapshot) probingProblems(r swarm.StackRecord) []Problem {
	content, _ := s.ContentOf(Target(r))
	if content == nil {
		return nil
	}
	for _, service := range content.Services {
		if count := s.count(r, service, s.Tasks[r.Name]); count.probing {
			return []Problem{{Code: codePathProbing, Subject: string(r.Name), Text: count.waits[len(count.waits)-1]}}
		}
	}
	return nil
}

// pathsNeeded returns a function that reports whether a service depends on a network path. A
// service needs the paths to the containers of its stack that share a network with it. If it has
// published ports or routes, it also needs the paths from every node.
func (s Snapshot) pathsNeeded(r swarm.StackRecord, service swarm.Service, tasks []swarm.Task) func(NetworkPath) bool {
	encrypted := map[swarm.NetworkID]bool{}
	if content, _ := s.ContentOf(Target(r)); content != nil {
		for _, network := range content.Networks {
			encrypted[swarm.NewNetworkID(r.Name, network.Name)] = network.Encrypted
		}
	}
	for _, network := range s.Networks {
		encrypted[network.ID] = network.Encrypted
	}

	id := swarm.NewServiceID(r.Name, service.Name)
	own, all := map[swarm.NodeID][]swarm.NetworkID{}, map[swarm.NodeID][]swarm.NetworkID{}
	ingress, ingressEncrypted := len(service.Ports)+len(service.Routes) > 0, false
	for _, task := range tasks {
		if !task.Status.State.Running() {
			continue
		}
		for _, address := range task.Addresses {
			all[task.Node] = append(all[task.Node], address.Network)
			if task.Service == id {
				own[task.Node] = append(own[task.Node], address.Network)
				ingressEncrypted = ingressEncrypted || encrypted[address.Network]
			}
		}
	}
	return func(p NetworkPath) bool {
		reaches := func(src, dst swarm.NodeID) bool {
			return slices.ContainsFunc(own[src], func(network swarm.NetworkID) bool {
				return ingress && ingressEncrypted == p.Encrypted || encrypted[network] == p.Encrypted && slices.Contains(all[dst], network)
			})
		}
		return reaches(p.From, p.To) || reaches(p.To, p.From)
	}
}

// pathsOf describes the faulty paths of a node, for example "w2: 4789/udp is blocked".
func (s Snapshot) pathsOf(node swarm.NodeID, paths []NetworkPath) []string {
	texts := map[swarm.PathState]string{
		swarm.PathUnknown: "is being probed", swarm.PathBlocked: "is blocked", swarm.PathRelayed: "is blocked; traffic uses WireGuard instead",
	}
	var found []string
	for _, path := range paths {
		if peer, ok := map[swarm.NodeID]swarm.NodeID{path.From: path.To, path.To: path.From}[node]; ok {
			found = append(found, fmt.Sprintf("%s: %d/udp %s", s.Hostname(peer), path.Port, texts[path.State]))
		}
	}
	return found
}

// overlapProblems reports container networks whose subnet overlaps a node's routes, gateways or DNS
// servers. It reports one line per route.
func (s Snapshot) overlapProblems() []Problem {
	type subnet struct {
		netip.Prefix
		network swarm.NetworkID
	}
	var subnets []subnet // disjoint
	for _, network := range s.Networks {
		if prefix, err := netip.ParsePrefix(network.Subnet); err == nil {
			subnets = append(subnets, subnet{prefix, network.ID})
		}
	}
	slices.SortFunc(subnets, func(a, b subnet) int { return a.Addr().Compare(b.Addr()) })
	nodes := map[string][]swarm.NodeID{} // by route
	for _, node := range s.Nodes {
		for _, route := range node.Description.HostRoutes {
			if node.State != swarm.NodeDown {
				nodes[route] = append(nodes[route], node.ID)
			}
		}
	}

	var found []Problem
	for _, text := range slices.Sorted(maps.Keys(nodes)) {
		route, err := netip.ParsePrefix(text)
		if err != nil {
			continue
		}
		at, _ := slices.BinarySearchFunc(subnets, route.Addr(), func(s subnet, a netip.Addr) int { return s.Addr().Compare(a) })
		if at > 0 && subnets[at-1].Overlaps(route) {
			at--
		}
		var overlapping []string
		for ; at < len(subnets) && subnets[at].Overlaps(route); at++ {
			overlapping = append(overlapping, fmt.Sprintf("%s (%s)", subnets[at].network, subnets[at].Prefix))
		}
		if len(overlapping) == 0 {
			continue
		}
		subject := "its route to " + text
		if route.IsSingleIP() {
			subject = "its gateway, DNS server or address " + route.Addr().String()
		}
		if more := len(nodes[text]) - 1; more > 0 {
			subject += fmt.Sprintf(" (also on %d more)", more)
		}
		found = append(found, Problem{
			Code: codeSubnetOverlap, Subject: s.Hostname(nodes[text][0]), Action: commandOnly("gitswarm network ls"),
			Text: fmt.Sprintf("%s overlaps network %s, which makes those addresses unreachable. Rename the network to give it a new subnet", subject, FirstFew(overlapping)),
		})
	}
	return found
}
