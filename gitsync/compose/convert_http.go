package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/gitsync/compose/routes"
	"github.com/gitswarm/gitswarm/internal/closedroute"
	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/swarm"
)

// routes sets the routes of every service. It works on the whole stack because a Traefik middleware
// defined on one service can be used by another.
func (c *conversion) routes(stack *swarm.Stack) error {
	pages := pageLoader{conversion: c}
	var inputs []routes.Given
	for _, service := range stack.Services {
		from := c.routeInput(c.model.Services[service.Name])
		from.LoadPage = pages.load
		inputs = append(inputs, from.WithOptions(service, func(config string) string { return c.model.Configs[config].Content }))
	}
	byService, findings := routes.Read(string(stack.Name), inputs)
	for i := range stack.Services {
		stack.Services[i].Routes = byService[stack.Services[i].Name]
	}
	for _, f := range findings {
		at := cmp.Or(place{f.File, f.Line}, c.classes.at(f.Rule), c.classes.at("services."+f.Service+".x-gitswarm.http"))
		if f.Class == swarm.Refused {
			c.refuse(at, f.Rule, f.Service, "%s", f.Text)
		} else {
			c.warn(at, f.Rule, f.Service, "%s", f.Text)
		}
	}
	for i := range stack.Services {
		name := stack.Services[i].Name
		if reason := routes.ToNetwork(stack, i, c.model.Services[name].NetworkMode); reason != "" {
			c.warnKey(name, "network_mode", "closes the service's routes: %s", closedroute.Explain(reason))
		}
	}
	return pages.err
}

func (c *conversion) routeInput(from types.ServiceConfig) routes.Given {
	input := routes.Given{Service: from.Name, Line: c.classes.at("services." + from.Name + ".x-gitswarm.http").line}
	if http, ok := c.extension("services."+from.Name+".x-gitswarm", from.Extensions)["http"]; ok {
		input.HTTP = http
		if http == nil {
			input.HTTP = ""
		}
	} else if boolean.IsFalse(c.extension("x-gitswarm", c.model.Extensions).text("http")) {
		input.HTTP = false
	}
	input.ContainerLabels = c.labelsAt(from.Name, "labels", from.Labels)
	if from.Deploy != nil {
		input.Labels = c.labelsAt(from.Name, "deploy.labels", from.Deploy.Labels)
	}
	ports := slices.Clone(from.Expose)
	for _, port := range from.Ports {
		ports = append(ports, fmt.Sprintf("%d/%s", port.Target, cmp.Or(port.Protocol, "tcp")))
	}
	input.Ports = routes.PortsOf(ports)
	return input
}

// labelsAt returns the labels defined under a service key, sorted by name and with their source
// positions.
func (c *conversion) labelsAt(service, key string, from types.Labels) []routes.Label {
	var all []routes.Label
	for _, name := range slices.Sorted(maps.Keys(from)) {
		at, ok := c.classes.places["services."+service+"."+key+"."+name]
		if !ok {
			at, _ = c.itemPlace(service, key, name+"="+from[name])
		}
		all = append(all, routes.Label{Name: name, Value: from[name], File: at.file, Line: at.line})
	}
	return all
}
