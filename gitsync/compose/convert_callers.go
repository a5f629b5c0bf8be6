package compose

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

var callerNames = lazyregexp.New(`^([a-z0-9][a-z0-9_-]*/)?(\*|[a-zA-Z0-9._-]+)$`)

// callers reads who may connect to a service. What can't be understood or held
// is refused: without it more would get in.
func (c *conversion) callers(from types.ServiceConfig, own extensionKeys) swarm.Callers {
	given, limited := own["allow"]
	callers := swarm.Callers{Limited: limited, Unpublished: boolean.IsFalse(own.text("published"))}
	names, list := given.([]any)
	if text := scalar(given); text != "" {
		names, list = []any{text}, true
	}
	switch {
	case !limited && callers.Unpublished:
		c.refuseKey(from.Name, "x-gitswarm.published", "false requires an allow: list of the services that may use the published ports; add allow:")
	case !limited:
		return swarm.Callers{}
	case !list:
		c.refuseKey(from.Name, "x-gitswarm.allow", "must be a list of services; use [] to deny all")
	case from.NetworkMode == "host":
		c.refuseKey(from.Name, "x-gitswarm.allow", "cannot be enforced with network_mode: host, which is open to any client that can reach the node; use one of the stack's networks")
	}

	for _, name := range names {
		text := scalar(name)
		if problem := c.unknownCaller(text); problem != "" {
			at, rule := c.itemPlace(from.Name, "x-gitswarm.allow", text)
			c.refuse(at, rule, from.Name, "%s", problem)
			continue
		}
		if !strings.Contains(text, "/") {
			text = c.project.Name + "/" + text
		}
		callers.Services = append(callers.Services, swarm.ServiceID(text))
	}
	slices.Sort(callers.Services)
	callers.Services = slices.Compact(callers.Services)
	return callers
}

// closePorts keeps the services with an allow list from publishing ports to other hosts, unless published: decides
// who may use them. It runs after the routes, which may take their port from a published one.
func (c *conversion) closePorts(stack *swarm.Stack) {
	for i := range stack.Services {
		service := &stack.Services[i]
		from := c.model.Services[service.Name]
		if !service.Callers.Limited || c.extension("services."+from.Name+".x-gitswarm", from.Extensions).text("published") != "" {
			continue
		}
		for _, ports := range []*[]swarm.Port{&service.Ports, &service.Task.HostPorts} {
			*ports = slices.DeleteFunc(*ports, func(port swarm.Port) bool {
				address, _ := netip.ParseAddr(port.Address) // none means all addresses
				if !address.IsLoopback() {
					c.warnKey(from.Name, "ports", "port %d is not published, because allow: lists the only services that may connect; "+
						"remove the port, or open it to everyone with x-gitswarm: {published: true}", port.Target)
				}
				return !address.IsLoopback()
			})
		}
	}
}

// unknownCaller says why a text names no service, or "". Other stacks are not
// known here: nobody has the name of a service that does not exist.
func (c *conversion) unknownCaller(text string) string {
	if !callerNames.MatchString(text) {
		return fmt.Sprintf("invalid service %q; use SERVICE, STACK/SERVICE, STACK/* for every service in a stack, or * for every service in this stack", text)
	}
	service := strings.TrimPrefix(text, c.project.Name+"/")
	_, runs := c.model.Services[service]
	_, left := c.model.DisabledServices[service]
	if runs || left || service == "*" || strings.Contains(service, "/") {
		return ""
	}
	return fmt.Sprintf("service %s not found in this stack; use STACK/%s for a service in another stack", service, service)
}

// strict reports whether services on a network are reached by their callers
// alone.
func (c *conversion) strict(key string, from types.NetworkConfig) bool {
	strict := c.extension("networks."+key+".x-gitswarm", from.Extensions).text("isolation") != ""
	if strict && bool(from.External) {
		rule := "networks." + key + ".x-gitswarm.isolation"
		c.refuse(c.classes.at(rule), rule, "", "%s; for this stack's services, use allow:", saidElsewhere("strict", "isolation: strict"))
	}
	return strict
}
