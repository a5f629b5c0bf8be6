package placement

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// routeEarly gives the services of a preview their routes before the stack has any task, so that its
// domains have certificates and a status page while it builds or waits. Addresses follow with the first
// rollout. It reports whether a route was withheld because of another stack.
func (p *Placer) routeEarly(view *store.View, stackView reconciler.View, decide *store.Decide) (lacks bool) {
	record := stackView.Record
	if record.Healthy.Content != "" || record.Leaves() || p.content == nil {
		return false
	}
	stack, err := p.content(cmp.Or(record.Head.Content, record.Accepted.Content))
	if stack == nil {
		return err != nil
	}
	foreign, served, err := p.hostsOfOthers(view, record)
	if err != nil {
		return true
	}
	cluster, _ := view.Cluster()
	for _, service := range stack.Services {
		had, _ := view.Endpoint(swarm.NewServiceID(record.Name, service.Name))
		given := had
		given.Routes = slices.DeleteFunc(slices.Clone(cluster.Settings.Routes(service.Routes)), func(route swarm.Route) bool {
			isNew := !slices.ContainsFunc(had.Routes, func(r swarm.Route) bool { return r.Name == route.Name })
			withheld := foreign.includes(route) || isNew && served.includes(route)
			lacks = lacks || withheld
			return withheld
		})
		if !p.store.Speaks(guardHostLevel) {
			given.Routes = swarm.WithoutGuardHost(given.Routes)
		}
		if !sameEndpoint(had, given) {
			given.Service, given.Mode = swarm.NewServiceID(record.Name, service.Name), service.Endpoint
			decide.Endpoints = append(decide.Endpoints, given)
		}
	}
	for _, endpoint := range view.EndpointsOf(record.Name) {
		if _, stays := stack.Service(endpoint.Service.Name()); !stays {
			decide.DropEndpoints = append(decide.DropEndpoints, endpoint.Service)
		}
	}
	return lacks
}

// hostsOfOthers returns the host names that a preview's stack must not route early. The foreign ones belong
// to production, or will, or to another preview; no grant applies. The served ones belong to deployed stacks
// of the same preview, whose responses a status page would replace.
func (p *Placer) hostsOfOthers(view *store.View, own swarm.StackRecord) (foreign, served hostSet, _ error) {
	foreign, served = hostSet{}, hostSet{}
	for other := range view.EachStack() {
		set := foreign
		if other.Preview != nil && other.Preview.Source == own.Preview.Source && other.Preview.Name == own.Preview.Name {
			if set = served; other.Healthy.Content == "" {
				continue
			}
		}
		for _, endpoint := range view.EndpointsOf(other.Name) {
			set.add(endpoint.Routes)
		}
		for _, digest := range []swarm.Digest{other.Head.Content, other.Accepted.Content} {
			if other.Preview != nil || digest == "" || digest == other.Healthy.Content {
				continue
			}
			next, err := p.content(digest)
			if err != nil {
				return nil, nil, err
			}
			for i := range next.Services {
				set.add(next.Services[i].Routes)
			}
		}
	}
	return foreign, served, nil
}

// hostSet holds host names in lower case.
type hostSet map[string]bool

func (s hostSet) add(routes []swarm.Route) {
	for _, route := range routes {
		for _, host := range route.Rule.Hosts() {
			s[strings.ToLower(host)] = true
		}
	}
}

func (s hostSet) includes(route swarm.Route) bool {
	return slices.ContainsFunc(route.Rule.Hosts(), func(host string) bool { return s[strings.ToLower(host)] })
}
