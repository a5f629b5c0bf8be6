package claims

import (
	"cmp"
	"fmt"
	"net/netip"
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
	ports[listenPort(c.APIListen)] = "its API"
	ports[listenPort(settings.API.Listen)] = "its API"
	for _, node := range c.Nodes {
		port := listenPort(node.Description.Address)
		port.Address = "" // behind NAT, the node listens on another address than it advertises
		ports[port] = "connections to managers"
	}
	return ports
}

// listenPort converts HOST:PORT. A host name stands for all addresses, and an invalid port for none.
func listenPort(address string) swarm.Port {
	if at, err := netip.ParseAddrPort(address); err == nil {
		return swarm.Port{Protocol: swarm.TCP, Published: at.Port(), Address: at.Addr().String()}
	}
	number, err := strconv.ParseUint(address[strings.LastIndexByte(address, ':')+1:], 10, 16)
	if err != nil {
		return swarm.Port{}
	}
	return swarm.Port{Protocol: swarm.TCP, Published: uint16(number)}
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
			purpose := ""
			for own, use := range reserved {
				if own.Excludes(port) {
					purpose = max(purpose, use) // the same one in any order
				}
			}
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
