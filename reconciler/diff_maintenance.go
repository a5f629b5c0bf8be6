package reconciler

import "github.com/gitswarm/gitswarm/swarm"

// maintenanceChanges names the routes of a service that enter or leave maintenance mode.
func maintenanceChanges(from, to swarm.Service) (changes []string) {
	before := indexBy(from.Routes, func(r swarm.Route) string { return r.Name })
	changed := map[bool][]string{} // by the new state
	for _, route := range to.Routes {
		if on := route.Maintenance.Enabled; on != before[route.Name].Maintenance.Enabled {
			changed[on] = append(changed[on], route.Name)
		}
	}
	if names := changed[true]; len(names) > 0 {
		changes = append(changes, "maintenance mode ON for "+joinTruncated(names))
	}
	if names := changed[false]; len(names) > 0 {
		changes = append(changes, "maintenance mode off for "+joinTruncated(names))
	}
	return changes
}
