package claims

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// LostWithTraefik lists the Traefik behavior that would be lost if the cluster took over routing
// from Traefik labels. Two things can be lost: static configuration that applies to all routers,
// and the sharing of a host name by several stacks.
func LostWithTraefik(stacks []*swarm.Stack, grants []swarm.Grant) []string {
	var lost []string
	for _, stack := range stacks {
		for _, service := range stack.Services {
			for _, text := range lostOptions(service, stacks) {
				lost = append(lost, fmt.Sprintf("%s/%s: %s", stack.Name, service.Name, text))
			}
		}
	}
	lost = append(lost, sharedHosts(stacks, grants)...)
	slices.Sort(lost)
	return slices.Compact(lost)
}

// lostOptions describes the static Traefik options that would be lost. It returns nothing if the
// service does not run Traefik.
func lostOptions(service swarm.Service, stacks []*swarm.Stack) []string {
	var lost []string
	if file := swarm.TraefikFile(service.Task); file != "" {
		lost = append(lost, fmt.Sprintf("Traefik's options in %s are not read; check them for entry point middlewares and redirections, exposedByDefault and constraints", file))
	}
	for _, o := range swarm.TraefikOptions(service.Task) {
		words := strings.Split(o.Name, ".")
		switch last := words[len(words)-1]; {
		case words[0] == "entrypoints" && strings.Contains(o.Name, ".http.middlewares"):
			lost = append(lost, fmt.Sprintf("entry point %s has middlewares for all routers, which would have no effect; set them on each router: traefik.http.routers.NAME.middlewares=%s", words[1], o.Value))
		case words[0] == "entrypoints" && strings.HasSuffix(o.Name, ".http.tls.options"): // these may require client certificates
			lost = append(lost, fmt.Sprintf("entry point %s has TLS options for all routers, which would have no effect; if they require client certificates, keep each route closed: traefik.http.routers.NAME.tls.options=%s", words[1], o.Value))
		case words[0] == "entrypoints" && strings.HasSuffix(o.Name, ".http.redirections.entrypoint.to"):
			lost = append(lost, fmt.Sprintf("entry point %s redirects all requests to %s, but would return 404 instead; add a router with the redirectscheme middleware for each host name on that entry point", words[1], o.Value))
		case words[0] == "providers" && last == "constraints":
			lost = append(lost, fmt.Sprintf("only services that match %s have routes, but all would get them; set traefik.enable=false on the others", o.Value))
		case words[0] == "providers" && last == "exposedbydefault" && isFalse(o.Value):
			if hidden := hiddenServices(stacks); len(hidden) > 0 {
				lost = append(lost, fmt.Sprintf("services without traefik.enable=true have no routes, but would get them; set traefik.enable=false on %s", strings.Join(hidden, ", ")))
			}
		}
	}
	return lost
}

func isFalse(value string) bool {
	on, err := strconv.ParseBool(strings.ToLower(value))
	return err == nil && !on
}

// hiddenServices returns the services that have routes from labels but lack traefik.enable=true.
// Traefik ignores these services when exposedByDefault is false.
func hiddenServices(stacks []*swarm.Stack) (hidden []string) {
	for _, stack := range stacks {
		for _, service := range stack.Services {
			if slices.ContainsFunc(service.Routes, func(r swarm.Route) bool { return r.Labels }) && !enabled(service) {
				hidden = append(hidden, string(swarm.NewServiceID(stack.Name, service.Name)))
			}
		}
	}
	slices.Sort(hidden)
	return slices.Compact(hidden)
}

// enabled reports whether traefik.enable is true. Like Traefik, it reads the container's labels
// only if the service has no Traefik labels.
func enabled(service swarm.Service) bool {
	for _, labels := range []map[string]string{service.Labels, service.Task.Labels} {
		found := false
		for name, value := range labels {
			name = strings.ToLower(name)
			found = found || strings.HasPrefix(name, "traefik.")
			if on, err := strconv.ParseBool(strings.ToLower(value)); name == "traefik.enable" && err == nil && on {
				return true
			}
		}
		if found {
			return false
		}
	}
	return false
}

// sharedHosts describes the host names that several stacks use without a grant, where at least one
// stack uses Traefik labels. Traefik lets stacks share such a host name, but the cluster assigns it
// to a single stack.
func sharedHosts(stacks []*swarm.Stack, grants []swarm.Grant) (shared []string) {
	claimants, labelled := map[string][]swarm.ServiceID{}, map[string]bool{}
	for _, stack := range stacks {
		for _, service := range stack.Services {
			id := swarm.NewServiceID(stack.Name, service.Name)
			for _, route := range service.Routes {
				for _, host := range route.Rule.Hosts() {
					host = strings.ToLower(host)
					labelled[host] = labelled[host] || route.Labels
					if !granted(grants, id, host) {
						claimants[host] = append(claimants[host], id)
					}
				}
			}
		}
	}
	for host, services := range claimants {
		slices.Sort(services)
		services = slices.CompactFunc(services, func(a, b swarm.ServiceID) bool { return a.Stack() == b.Stack() })
		if len(services) < 2 || !labelled[host] {
			continue
		}
		var stacks, allow []string
		for _, id := range services {
			stacks = append(stacks, string(id.Stack()))
			allow = append(allow, swarm.Grant{Stack: id.Stack(), Rule: HostName, Value: host}.Command())
		}
		shared = append(shared, fmt.Sprintf("host %s: stacks %s have routes for it, but only one would get it; allow sharing it with `%s`",
			host, strings.Join(stacks, ", "), strings.Join(allow[1:], " && ")))
	}
	return shared
}
