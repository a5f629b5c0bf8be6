package network

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/gitswarm/gitswarm/nodeagent/network/balancing"
	"github.com/gitswarm/gitswarm/swarm"
)

// Balancing selects how a container's connections to a virtual IP are load balanced across the
// service's replicas.
type Balancing string

// Load balancing modes.
const (
	BalancingAuto    Balancing = "auto" // eBPF if the kernel supports it, otherwise nftables; the default
	BalancingTables  Balancing = "nft"  // nftables rules in each container's namespace rewrite packets
	BalancingSockets Balancing = "ebpf" // eBPF programs pick a replica at connect time, without rewriting packets
)

// openSockets selects the load balancing mode, probing for eBPF support unless nftables was
// requested.
func (n *Network) openSockets() error {
	var cgroup string
	switch b := n.options.Balancing; b {
	case BalancingTables:
		n.byTables = errors.New("selected by --service-balancing nft")
	case "", BalancingAuto, BalancingSockets:
		cgroup, n.byTables = balancing.Try()
		if n.byTables != nil && b == BalancingSockets {
			return fmt.Errorf("enable eBPF load balancing: %w (use --service-balancing auto to fall back to nftables)", n.byTables)
		}
	default:
		return fmt.Errorf("invalid service balancing mode %q: must be %s, %s or %s", b, BalancingAuto, BalancingTables, BalancingSockets)
	}
	if n.byTables != nil {
		n.log.Info("using nftables instead of eBPF for service load balancing", "err", n.byTables)
	}
	n.sockets = balancing.New(filepath.Join(n.options.RunDir, "bpf"), cgroup, n.log)
	return nil
}

// balance configures eBPF load balancing for the containers whose namespaces exist. It returns the
// ID of the eBPF program that replies to pings for virtual IPs on the bridges. The ID is 0 if
// nftables does the load balancing.
func (n *Network) balance(cfg Config) (program int, err error) {
	needed := len(cfg.Endpoints) > 0 || n.firewall.gate.on && len(cfg.Services) > 0 // see mayFragmentMark
	if n.sockets == nil || n.byTables != nil || !needed {
		return 0, nil
	}
	return n.sockets.Lead(n.balancerConfig(cfg))
}

// settle finishes load balancer setup after the containers' namespaces have been configured. If
// eBPF is in use, it adds the new containers to the load balancer. Otherwise it removes any
// remaining eBPF programs.
func (n *Network) settle(cfg Config, program int) error {
	switch {
	case n.sockets == nil:
		return nil
	case program != 0:
		return n.sockets.Admit(n.balancerConfig(cfg))
	case !n.sockets.Kept():
		return nil
	}
	return n.sockets.Leave(n.balancerConfig(cfg))
}

// balancerConfig returns the part of cfg that the eBPF load balancer needs, limited to containers
// whose namespaces exist.
func (n *Network) balancerConfig(cfg Config) balancing.Config {
	n.kernel.mu.Lock()
	defer n.kernel.mu.Unlock()
	containers := map[string][]swarm.Address{}
	for _, e := range cfg.Endpoints {
		if name, err := n.names.space(e.Task); err == nil && (n.kernel.have[name] != nil || n.kernel.dirty[name]) {
			containers[n.kernel.path(name)] = e.Addresses
		}
	}
	return balancing.Config{Networks: cfg.Networks, Services: cfg.internalServices(), Containers: containers}
}

// nftServices returns the services that nftables must load balance for address family f. For IPv6
// it always returns every service, because the eBPF load balancer handles only IPv4.
func (g underlay) nftServices(f family, services []swarm.AssignedService) []swarm.AssignedService {
	if g.program != 0 && f.name == ip4.name {
		return nil
	}
	return services
}
