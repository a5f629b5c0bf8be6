package claims

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Cluster holds the inputs that determine which ports the cluster itself listens on.
type Cluster struct {
	Settings  swarm.ClusterSettings
	Nodes     []swarm.Node
	APIListen string // host:port of the user API; empty if disabled
}

// ports maps each port that the cluster reserves to a description of its purpose.
func (c Cluster) ports() map[swarm.Port]string {
	settings := c.Settings.Defaulted()
	ports := map[swarm.Port]string{
		{Protocol: swarm.UDP, Published: settings.DataPort}:        "container traffic (VXLAN)",
		{Protocol: swarm.UDP, Published: settings.ConduitPort}:     "WireGuard",
		{Protocol: swarm.UDP, Published: settings.ConduitPort + 1}: "WireGuard",
	}
	if settings.FloatingIP.Address != "" {
		ports[swarm.Port{Protocol: swarm.UDP, Published: swarm.FloatingIPPort}] = "the floating IP"
	}
	add := func(address, purpose string) {
		text := address[strings.LastIndexByte(address, ':')+1:]
		if port, err := strconv.ParseUint(text, 10, 16); err == nil && port != 0 {
			ports[swarm.Port{Protocol: swarm.TCP, Published: uint16(port)}] = purpose
		}
	}
	add(c.APIListen, "its API")
	add(settings.API.Listen, "its API")
	for _, node := range c.Nodes {
		add(node.Description.Address, "connections to managers")
	}
	return ports
}

// ClusterPorts rejects published ports that conflict with the cluster's own ports. Like Ports, it
// allows ports that an earlier revision of the stack already publishes.
func ClusterPorts(stack *swarm.Stack, earlier []*swarm.Stack, cluster Cluster, position func(service, key string) (file string, line int)) (refused []swarm.Finding) {
	if len(publishedBy(stack)) == 0 {
		return nil
	}
	existing, reserved := publishedBy(earlier...), cluster.ports()
	for _, service := range stack.Services {
		for _, port := range slices.Concat(service.Ports, service.Task.HostPorts) {
			protocol := cmp.Or(port.Protocol, swarm.TCP)
			purpose := reserved[swarm.Port{Protocol: protocol, Published: port.Published}]
			if purpose == "" || slices.ContainsFunc(existing, port.SameAs) {
				continue
			}
			file, line := position(service.Name, "ports")
			refused = append(refused, swarm.Finding{
				Rule: "services." + service.Name + ".ports", Class: swarm.Refused, Service: service.Name, File: file, Line: line,
				Text: fmt.Sprintf("service %s cannot publish port %d/%s: the cluster uses it for %s; publish another port", service.Name, port.Published, protocol, purpose),
			})
		}
	}
	return refused
}
