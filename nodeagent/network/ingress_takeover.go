package network

import (
	"slices"

	"github.com/gitswarm/gitswarm/nodeagent/network/listening"
	"github.com/gitswarm/gitswarm/swarm"
)

// While a stack is migrated from Docker, it runs in both systems with the same published ports. New
// connections go to healthy gitswarm replicas. Established connections stay with Docker, because
// the kernel evaluates NAT rules only for the first packet of a connection.

// takesPorts reports whether any published ports are to be taken over from Docker.
func (c Config) takesPorts() bool {
	return slices.ContainsFunc(c.Endpoints, func(e Endpoint) bool { return e.TakesPorts && len(e.Ports) > 0 }) ||
		slices.ContainsFunc(c.Services, func(s swarm.AssignedService) bool { return s.TakesPorts })
}

// preemptDocker makes the rules for published ports run before Docker's NAT rules, which have
// priority -100.
func (t *table) preemptDocker() {
	inbound := t.Chains["prerouting"].Rules
	t.Chains["taking"] = chain{Type: "nat", Hook: "prerouting", Priority: -101, Rules: inbound}
	t.Chains["taking_out"] = chain{Type: "nat", Hook: "output", Priority: -101, Rules: inbound}
}

// withoutForeignPorts checks the ports that are to be taken over from Docker. If a process other
// than Docker holds a port, the port is removed from cfg and returned as a conflict.
func (n *Network) withoutForeignPorts(cfg Config) (Config, []Conflict, error) {
	if !cfg.takesPorts() {
		return cfg, nil, nil
	}
	held, err := listening.PortsOfOthers(n.options.HostNetNS)
	if err != nil {
		return cfg, nil, err
	}
	held = slices.DeleteFunc(held, n.forwards)
	var conflicts []Conflict
	free := func(ports []swarm.Port) []swarm.Port {
		return slices.DeleteFunc(slices.Clone(ports), func(p swarm.Port) bool {
			taken := slices.ContainsFunc(held, p.Excludes)
			if taken {
				conflicts = append(conflicts, Conflict{Port: p, By: "another process on the node"})
			}
			return taken
		})
	}
	cfg.Endpoints, cfg.Services = slices.Clone(cfg.Endpoints), slices.Clone(cfg.Services)
	for i, e := range cfg.Endpoints {
		if e.TakesPorts {
			cfg.Endpoints[i].Ports = free(e.Ports)
		}
	}
	for i, s := range cfg.Services {
		if s.TakesPorts {
			cfg.Services[i].Ports = free(s.Ports)
		}
	}
	return cfg, conflicts, nil
}
