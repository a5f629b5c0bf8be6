package compose

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// defaultOrders gives AutoOrder to the services that may be updated start-first and whose files name no order.
// All others keep stop-first, and with it their digests.
func (c *conversion) defaultOrders(stack *swarm.Stack) {
	for i := range stack.Services {
		service := &stack.Services[i]
		hasSidecar := slices.ContainsFunc(stack.Services, func(other swarm.Service) bool { return other.Task.Beside() == service.Name })
		if hasSidecar || !service.MayOverlapByDefault() { // a sidecar may serve the port, and is replaced afterwards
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
