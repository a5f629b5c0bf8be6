package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

// The codes of the checks of `gitswarm doctor` that nodes run on themselves, see swarm.HostFinding.
var (
	codeHostUnfit = define(Definition{
		Code: "host-unfit", Kind: "NODE", Severity: Critical,
		Meaning: "The host lacks something that containers need, such as a kernel module or a writable data directory.",
		Remedy:  "Follow the message, or run `gitswarm doctor` on the node.",
	})
	codeHostAtRisk = define(Definition{
		Code: "host-at-risk", Kind: "NODE", Severity: Warning,
		Meaning: "A check of the host predicts failures, for example because it has no CA certificates.",
		Remedy:  "Follow the message, or run `gitswarm doctor` on the node.",
	})
	codeLimitsIgnored = define(Definition{
		Code: "limits-ignored", Kind: "NODE", Severity: Warning,
		Meaning: "The host lacks a cgroup controller, so containers run without the limits that it enforces.",
		Remedy:  "Enable the controller, for example with `cgroup_enable=memory` on the kernel's command line, and reboot.",
	})
	codeHostUnprivileged = define(Definition{
		Code: "host-unprivileged", Kind: "NODE", Severity: Info,
		Meaning: "The node is an unprivileged container, in which some features are unavailable.",
		Remedy:  "Use a virtual machine for services that need those features.",
	})
	codeFirewallPortClosed = define(Definition{
		Code: "firewall-port-closed", Kind: "NODE", Severity: Warning,
		Meaning: "The host's firewall closes a port that a service, a route or the cluster needs.",
		Remedy:  "Run the command in the message on the node. If only the host itself uses the port, publish it on `127.0.0.1`.",
	})
	codeFirewallBlocksContainers = define(Definition{
		Code: "firewall-blocks-containers", Kind: "NODE", Severity: Critical, Event: swarm.NewsDegraded,
		Meaning: "The host's firewall drops the traffic that containers exchange with other hosts.",
		Remedy:  "Run the command in the message on the node.",
	})
)

var hostCodes = map[swarm.HostEffect]Code{
	swarm.HostUnfit: codeHostUnfit, swarm.HostAtRisk: codeHostAtRisk,
	swarm.HostLimitsIgnored: codeLimitsIgnored, swarm.HostUnprivileged: codeHostUnprivileged,
	swarm.HostPortClosed: codeFirewallPortClosed, swarm.HostForwardingBlocked: codeFirewallBlocksContainers,
}

// AboutHost reports whether the problem is one to look for with `gitswarm doctor` on its node.
func (p Problem) AboutHost() bool {
	for _, code := range hostCodes {
		if p.Code == code {
			return true
		}
	}
	return p.Code == codeDiskLow || p.Code == codeInodesLow || p.Code == codeNodeDown
}

// hostProblems reports the findings of the nodes that are up.
func (s Snapshot) hostProblems() (found []Problem) {
	for i := range s.Nodes {
		node := &s.Nodes[i]
		if node.State == swarm.NodeDown {
			continue
		}
		for _, f := range node.Description.HostFindings {
			if p, ok := s.hostProblem(node, f); ok {
				found = append(found, p)
			}
		}
	}
	return found
}

func (s Snapshot) hostProblem(node *swarm.Node, f swarm.HostFinding) (Problem, bool) {
	p := Problem{
		Code:    cmp.Or(hostCodes[f.Effect], codeHostAtRisk), // a later release may know more effects
		Subject: cmp.Or(node.Description.Hostname, string(node.ID)), Action: commandOnly(f.Remedy),
		Text: fmt.Sprintf("fails the %s check: %s", f.Check, f.Text),
	}
	switch f.Effect {
	case swarm.HostUnprivileged:
		p.Text = "is " + f.Text
	case swarm.HostLimitsIgnored:
		limited := s.limitedServices(node.ID, f.Controllers)
		if p.Text = "cannot enforce limits: " + f.Text; len(limited) > 0 {
			p.Text = fmt.Sprintf("ignores the limits of %s: %s", prose.List(limited, 3), f.Text)
		}
		rarelyUsed := func(controller string) bool { return controller == "cpuset" || controller == "io" }
		return p, len(limited) > 0 || len(slices.DeleteFunc(slices.Clone(f.Controllers), rarelyUsed)) > 0
	case swarm.HostForwardingBlocked:
		p.Text = "has a firewall that cuts containers off: " + f.Text
	case swarm.HostPortClosed:
		p.Text = fmt.Sprintf("has a firewall that closes a port of %s: %s", s.portUser(node, f.Port), f.Text)
	}
	return p, true
}

// limitedServices returns the services on a node that set a limit which one of the controllers enforces.
func (s Snapshot) limitedServices(node swarm.NodeID, controllers []string) (found []swarm.ServiceID) {
	for _, r := range s.Stacks {
		content, _ := s.ContentOf(Target(r))
		for _, task := range s.Tasks[r.Name] {
			if task.Node != node || !task.Status.State.Live() {
				continue
			}
			service, _ := content.Service(task.Service.Name())
			if slices.ContainsFunc(controllers, func(name string) bool { return usesController(&service.Task, name) }) {
				found = append(found, task.Service)
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func usesController(spec *swarm.TaskSpec, name string) bool {
	switch name {
	case "memory":
		return spec.Limits.Memory > 0
	case "pids":
		return spec.Limits.Pids > 0
	case "cpu":
		return spec.Limits.NanoCPUs > 0 || spec.Share.CPU != 0
	case "cpuset":
		return spec.Share.CPUSet != ""
	case "io":
		return spec.Share.Disk != 0 || len(spec.Share.Weights)+len(spec.Share.Rates) > 0
	}
	return false
}

// portUser names what needs a port of a node.
func (s Snapshot) portUser(node *swarm.Node, port swarm.Port) string {
	if slices.ContainsFunc(node.Description.HostPorts, func(p swarm.HostPort) bool { return p.Answers() && p.Port.SameAs(port) }) {
		return "the HTTP routes"
	}
	if port.Target == 0 {
		return "the cluster"
	}
	for _, r := range s.Stacks {
		content, _ := s.ContentOf(Target(r))
		for i := 0; content != nil && i < len(content.Services); i++ {
			id := swarm.NewServiceID(r.Name, content.Services[i].Name)
			if slices.ContainsFunc(s.portsOf(id, content.Services[i]), port.SameAs) {
				return string(id)
			}
		}
	}
	return "a service"
}

// firewalled explains how host firewalls cut a service off, or returns "". A closed port counts only if it
// leaves the stack's clients no way in: operators close some ports, or those of some nodes, on purpose. On a
// local cluster, the clients are on the host itself.
func (s Snapshot) firewalled(r swarm.StackRecord, service swarm.Service) string {
	id, anyClosed := swarm.NewServiceID(r.Name, service.Name), false
	for i := range s.Nodes {
		node := &s.Nodes[i]
		for _, f := range node.Description.HostFindings {
			anyClosed = anyClosed || f.Effect == swarm.HostPortClosed
			if f.Effect == swarm.HostForwardingBlocked && node.State != swarm.NodeDown && !service.Task.HostNet && s.runsOn(id, node.ID) {
				return s.firewallText(id, node, f)
			}
		}
	}
	content, known := s.ContentOf(Target(r))
	if !anyClosed || s.local || !known {
		return ""
	}
	var text string
	for _, other := range content.Services {
		closed, open := s.entrances(swarm.NewServiceID(r.Name, other.Name), other)
		if open {
			return ""
		}
		if other.Name == service.Name {
			text = closed
		}
	}
	return text
}

// entrances describes the first closed port through which other hosts would reach a service, and reports
// whether any such port is open.
func (s Snapshot) entrances(id swarm.ServiceID, service swarm.Service) (closed string, open bool) {
	published := s.portsOf(id, service)
	for i := range s.Nodes {
		node := &s.Nodes[i]
		if node.State == swarm.NodeDown {
			continue
		}
		ports := slices.DeleteFunc(slices.Clone(published), func(p swarm.Port) bool { return p.Host && !s.runsOn(id, node.ID) })
		for _, proxy := range node.Description.HostPorts {
			if len(service.Routes) > 0 && proxy.Answers() {
				ports = append(ports, proxy.Port)
			}
		}
		for _, port := range ports {
			findings := node.Description.HostFindings
			at := slices.IndexFunc(findings, func(f swarm.HostFinding) bool { return f.Port.SameAs(port) })
			switch {
			case !PortOf(port).Public:
			case at < 0:
				return "", true
			case closed == "":
				closed = s.firewallText(id, node, findings[at])
			}
		}
	}
	return closed, false
}

func (s Snapshot) runsOn(service swarm.ServiceID, node swarm.NodeID) bool {
	return slices.ContainsFunc(s.Tasks[service.Stack()], func(t swarm.Task) bool {
		return t.Service == service && t.Node == node && t.Status.State.Running()
	})
}

func (s Snapshot) firewallText(service swarm.ServiceID, node *swarm.Node, f swarm.HostFinding) string {
	text := fmt.Sprintf("the firewall of %s cuts %s off: %s → %s", s.Hostname(node.ID), service.Name(), f.Text, f.Remedy)
	return strings.TrimSuffix(text, " → ")
}
