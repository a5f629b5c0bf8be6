package status

import "fmt"

// maintenanceProblems reports the services that have routes in maintenance mode.
func (s Snapshot) maintenanceProblems() (found []Problem) {
	for _, endpoint := range s.Endpoints {
		var names []string
		for _, route := range endpoint.Routes {
			if route.Maintenance.Enabled {
				names = append(names, route.Name)
			}
		}
		if len(names) > 0 {
			text := fmt.Sprintf("%s is in maintenance mode (routes: %s), so clients get status 503. To end it, %s",
				endpoint.Service.Name(), FirstFew(names), endMaintenance)
			found = append(found, Problem{Code: codeRouteMaintenance, Service: endpoint.Service, Subject: string(endpoint.Service.Stack()), Text: text, Action: listRoutes})
		}
	}
	return found
}

const endMaintenance = "turn off x-gitswarm.http.maintenance and push"
