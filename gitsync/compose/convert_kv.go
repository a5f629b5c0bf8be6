package compose

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/swarm"
)

// keyValueStore reads x-gitswarm.kv of the stack and its services. It needs their network modes.
func (c *conversion) keyValueStore(stack *swarm.Stack) {
	stackDefault := c.extension("x-gitswarm", c.model.Extensions).text("kv")
	setting := func(service string) (enabled, explicit bool) {
		own, _ := c.model.Services[swarm.DeclaredService(service)].Extensions["x-gitswarm"].(map[string]any)
		value := scalar(own["kv"])
		return boolean.IsTrue(cmp.Or(value, stackDefault)), value != ""
	}
	used := false
	for i := range stack.Services {
		service := &stack.Services[i]
		task := &service.Task
		enabled, explicit := setting(service.Name)
		switch {
		case !enabled:
		case task.HostNet && service.PreStart != nil:
		case task.HostNet:
			report := c.warnKey
			if explicit {
				report = c.refuseKey
			}
			report(service.Name, "network_mode", "the key-value store is not available on the host's network; remove network_mode, or set x-gitswarm.kv to false for %s", service.Name)
		case task.NetworkOf != "":
			if ownerEnabled, _ := setting(task.NetworkOf); !ownerEnabled && explicit {
				c.refuseKey(service.Name, "x-gitswarm.kv", "the service shares the network of %s; set kv: true on that service", task.NetworkOf)
			}
		default:
			task.KV = explicit || len(task.Networks) > 0 // network_mode: none stays isolated unless the service opts in
		}
		used = used || task.KV
		if task.KV {
			c.checkKVAddress(service)
		}
		c.leaderLock(service)
	}
	if !used {
		return
	}
	for i := range stack.Services {
		service := &stack.Services[i]
		if strings.EqualFold(service.Name, swarm.KVHost) {
			c.refuse(c.classes.at("services."+service.Name), "services."+service.Name, service.Name,
				"with x-gitswarm.kv, the name consul belongs to the built-in key-value store; remove or rename this service")
		}
		c.nameExposedPort(service)
	}
}

// leaderLock reads x-gitswarm.leader_lock.
func (c *conversion) leaderLock(service *swarm.Service) {
	const name = "x-gitswarm.leader_lock"
	own, _ := c.model.Services[service.Name].Extensions["x-gitswarm"].(map[string]any)
	switch key := scalar(own["leader_lock"]); {
	case key == "":
	case service.Task.NetworkOf != "":
		c.refuseKey(service.Name, name, "locks belong to %s, whose network the service shares; set leader_lock on that service", service.Task.NetworkOf)
	case !service.Task.KV:
		c.refuseKey(service.Name, name, "the service cannot hold a lock without the key-value store; set x-gitswarm.kv to true")
	case service.Mode.Job() || service.Schedule.Line != "":
		c.refuseKey(service.Name, name, "a job has no rolling update; remove the key")
	case strings.HasPrefix(key, "/"):
		c.refuseKey(service.Name, name, "keys do not begin with a slash; use %q", strings.TrimLeft(key, "/"))
	default:
		service.LeaderLock = key
	}
}

// checkKVAddress rejects a service that has another use for the store's host name or port.
func (c *conversion) checkKVAddress(service *swarm.Service) {
	const portTaken = "the key-value store uses port %d in the container; listen on another port, or set x-gitswarm.kv to false for %s"
	taken := func(p swarm.Port) bool { return p.Target == swarm.KVPort && cmp.Or(p.Protocol, swarm.TCP) == swarm.TCP }
	if slices.ContainsFunc(slices.Concat(service.Ports, service.Task.HostPorts), taken) {
		c.refuseKey(service.Name, "ports", portTaken, swarm.KVPort, service.Name)
	}
	exposed := func(port string) bool { return strings.TrimSuffix(port, "/tcp") == strconv.Itoa(swarm.KVPort) }
	if slices.ContainsFunc(c.model.Services[service.Name].Expose, exposed) {
		c.refuseKey(service.Name, "expose", portTaken, swarm.KVPort, service.Name)
	}
	if service.PreStart == nil && slices.ContainsFunc(service.Task.ExtraHosts, func(h swarm.Host) bool { return strings.EqualFold(h.Name, swarm.KVHost) }) {
		c.refuseKey(service.Name, "extra_hosts", "with x-gitswarm.kv, the name consul belongs to the built-in key-value store; remove this host, or set x-gitswarm.kv to false for %s", service.Name)
	}
}

// nameExposedPort records the first port in `expose`, which the catalog reports for a service that
// has no other. Its number serves as its name.
func (c *conversion) nameExposedPort(service *swarm.Service) {
	exposed := c.model.Services[service.Name].Expose
	if len(exposed) == 0 || len(service.PortNames) > 0 || service.PreStart != nil {
		return
	}
	number, protocol, _ := strings.Cut(exposed[0], "/")
	if port, err := strconv.ParseUint(number, 10, 16); err == nil {
		service.PortNames = []swarm.PortName{{Name: number, Protocol: cmp.Or(swarm.Protocol(protocol), swarm.TCP), Port: uint16(port)}}
	}
}
