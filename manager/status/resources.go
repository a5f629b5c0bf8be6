package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Resource is a vertex of a stack's resource graph.
type Resource struct {
	ID      string   `json:"id" doc:"unique within the stack"`
	Kind    string   `json:"kind" enum:"route,port,service,volume"`
	Name    string   `json:"name"`
	Runtime Runtime  `json:"runtime" doc:"a route or port has that of its service, unless it rejects or fails requests"`
	Detail  string   `json:"detail,omitempty"`
	URL     string   `json:"url,omitempty" doc:"of a route"`
	Uses    []string `json:"uses,omitempty" doc:"IDs of the resources that it forwards to, depends on or mounts"`
}

// ResourcesOf returns the routes, published ports, services and named volumes that a stack should
// have now.
func (s Snapshot) ResourcesOf(r swarm.StackRecord) []Resource {
	resources := []Resource{}
	content, _ := s.ContentOf(Target(r))
	for _, view := range s.StackOf(r).Services {
		service, _ := content.Service(swarm.ServiceID(view.ID).Name())
		own := Resource{ID: "service:" + service.Name, Kind: "service", Name: service.Name, Runtime: view.Runtime, Detail: view.Image}
		for _, route := range service.Routes {
			resources = append(resources, s.routeResource(swarm.ServiceID(view.ID), route, own))
		}
		for _, port := range view.Ports {
			id := "port:" + service.Name + ":" + port
			same := slices.DeleteFunc(s.portsOf(swarm.ServiceID(view.ID), service), func(p swarm.Port) bool { return portNumbers(p)[0] != port })
			detail := strings.Join(Service{Published: publishedPorts(same)}.PortsText(), ", ")
			resources = append(resources, Resource{ID: id, Kind: "port", Name: port, Detail: detail, Runtime: own.Runtime, Uses: []string{own.ID}})
		}
		for _, dependency := range service.DependsOn {
			if _, ok := content.Service(dependency.Service); ok {
				own.Uses = append(own.Uses, "service:"+dependency.Service)
			}
		}
		for _, mount := range service.Task.Mounts {
			volume, named := s.volumeResource(r.Name, mount, own)
			if !named || slices.Contains(own.Uses, volume.ID) {
				continue
			}
			own.Uses = append(own.Uses, volume.ID)
			if !slices.ContainsFunc(resources, func(other Resource) bool { return other.ID == volume.ID }) {
				resources = append(resources, volume)
			}
		}
		resources = append(resources, own)
	}
	return resources
}

func (s Snapshot) routeResource(id swarm.ServiceID, route swarm.Route, service Resource) Resource {
	resource := Resource{
		ID: "route:" + service.Name + ":" + route.Name, Kind: "route", Runtime: service.Runtime, Uses: []string{service.ID},
		Name: cmp.Or(strings.Join(route.Rule.Hosts(), ", "), route.Name), Detail: route.Rule.String(),
	}
	if route.Rule.Match == swarm.MatchHost { // the rule would only repeat the name
		resource.Detail = fmt.Sprintf("to port %d", route.Port)
	}
	alone := swarm.Stack{Services: []swarm.Service{{Routes: []swarm.Route{route}}}}
	if urls := alone.URLs(); len(urls) > 0 {
		resource.URL = urls[0]
	}
	if f, found := s.failingRequests(id, route.Name); found {
		resource.Runtime, resource.Detail = RuntimeDegraded, s.describeFailing(f)
		if f.Root.Failed() || f.Percent >= 50 {
			resource.Runtime = RuntimeDown
		}
	}
	if reason := s.ClosedReason(id, route); reason != "" {
		resource.Runtime, resource.Detail = RuntimeDown, reason
	}
	return resource
}

func (s Snapshot) volumeResource(stack swarm.StackName, mount swarm.Mount, service Resource) (resource Resource, named bool) {
	if mount.Volume != "" { // a share or host directory, which is observed only through its service
		return Resource{ID: "volume:" + mount.Volume, Kind: "volume", Name: mount.Volume, Runtime: service.Runtime, Detail: cmp.Or(mount.Filesystem, "host directory")}, true
	}
	if mount.Kind != swarm.MountVolume || mount.Source == "" {
		return Resource{}, false
	}
	id := swarm.NewVolumeID(stack, mount.Source)
	resource = Resource{ID: "volume:" + s.shown(id), Kind: "volume", Name: s.shown(id), Runtime: RuntimeUnknown}
	volume := s.currentVolume(id)
	if mount.Implicit != 0 && volume.Node == "" {
		return Resource{}, false
	}
	resource.Detail = "on " + s.Hostname(volume.Node)
	switch {
	case volume.Node == "":
		resource.Detail = "not on a node yet"
	case !s.there(volume.Node):
		resource.Runtime, resource.Detail = RuntimeDown, "on "+s.describeLost(volume.Node)
	case volume.Fault != "":
		resource.Runtime, resource.Detail = RuntimeDown, string(volume.Fault)+" "+resource.Detail
	case s.NodeState(volume.Node) == swarm.NodeReady:
		resource.Runtime = RuntimeHealthy
	}
	return resource, true
}
