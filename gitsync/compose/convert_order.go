package compose

import (
	"slices"

	"github.com/gitswarm/gitswarm/gitsync/compose/routes"
	"github.com/gitswarm/gitswarm/swarm"
)

// defaultOrders gives AutoOrder to the services that may be updated start-first and whose files name no order.
// All others keep stop-first, and with it their digests.
func (c *conversion) defaultOrders(stack *swarm.Stack) {
	for i := range stack.Services {
		service := &stack.Services[i]
		hasSidecar := slices.ContainsFunc(stack.Services, func(other swarm.Service) bool { return other.Task.Beside() == service.Name })
		service.Exposed = c.exposedPorts(stack, service)
		if hasSidecar || !service.MayOverlapByDefault() { // a sidecar may serve the port, and is replaced afterwards
			service.Exposed = ""
			continue
		}
		var update, rollback string
		if deploy := c.model.Services[service.Name].Deploy; deploy != nil {
			if deploy.UpdateConfig != nil {
				update = deploy.UpdateConfig.Order
			}
			if deploy.RollbackConfig != nil {
				rollback = deploy.RollbackConfig.Order
			}
		}
		if update == "" && service.Update.Order == swarm.StopFirst { // a canary may have changed it
			service.Update.Order = swarm.AutoOrder
		}
		if update == "" && rollback == "" {
			service.Rollback.Order = swarm.AutoOrder
		}
	}
}

// exposedPorts returns the ports of a service that has only clients in its stack, such as a reverse proxy. The key
// alone is not enough, because a worker may expose its metrics.
func (c *conversion) exposedPorts(stack *swarm.Stack, service *swarm.Service) swarm.PortSet {
	calls := func(d swarm.Dependency) bool {
		return d.Service == service.Name && d.Condition != swarm.ServiceCompleted
	}
	hasClient := slices.ContainsFunc(stack.Services, func(other swarm.Service) bool { return slices.ContainsFunc(other.DependsOn, calls) })
	if !hasClient || len(service.Ports) > 0 || len(service.Routes) > 0 {
		return ""
	}
	return swarm.NewPortSet(routes.PortsOf(c.model.Services[service.Name].Expose))
}
