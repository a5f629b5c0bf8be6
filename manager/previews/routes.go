package previews

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/previewauth"
	"github.com/gitswarm/gitswarm/swarm"
)

// rewriteRoutes gives each route a preview host name and protects it with the preview's login. It
// also removes published ports, so that the preview is reachable only through its routes.
func (b *builder) rewriteRoutes() {
	for _, stack := range b.members {
		b.hosts = append(b.hosts, b.hostsOf(stack.Name, stack.Services...)...)
	}
	for i := range b.Stack.Services {
		service := &b.Stack.Services[i]
		if len(service.Ports) > 0 && len(service.Routes) == 0 {
			b.warn(service.Name, "ports", "previews do not publish ports, so this service is not reachable from outside; give it a host name: x-gitswarm: {http: NAME}")
		}
		service.Ports = nil
		hosts := b.hostsFor(*service)
		b.pointAtPreview(service, hosts)
		service.Routes = slices.Clone(service.Routes)
		for j := range service.Routes {
			route := &service.Routes[j]
			route.Maintenance = swarm.Maintenance{} // a fix must be testable while production is closed
			b.renameHosts(service.Name, route)
			route.Steps = b.rewriteSteps(service.Name, *route, hosts)
		}
	}
}

// renameHosts replaces a route's host names with their preview equivalents.
func (b *builder) renameHosts(service string, route *swarm.Route) {
	if route.Rule.AnyHost() {
		b.reject(service, "x-gitswarm.http", fmt.Sprintf("route %s matches every host name, including those of production; list its hosts explicitly%s", route.Name, overrideHint))
		return
	}
	route.Rule = withHosts(route.Rule, func(host string) string {
		renamed := HostName(b.Rules.Host, b.Name, string(b.productionName(b.Stack.Name)), service, host)
		if at := slices.IndexFunc(b.hosts, func(h swarm.PreviewHost) bool { return h.Preview == renamed }); at >= 0 && b.hosts[at].Production != host {
			b.reject(service, "x-gitswarm.http", fmt.Sprintf("%s and %s would both become %s in a preview; add {host} to `previews.host` in gitswarm.yaml", b.hosts[at].Production, host, renamed))
		}
		if holder, taken := b.Topology.Taken[renamed]; taken {
			b.reject(service, "x-gitswarm.http", fmt.Sprintf("%s would become %s in a preview, which belongs to %s; choose another preview name or change `previews.host` in gitswarm.yaml", host, renamed, holder))
		}
		if !isValidHostName(renamed) {
			b.reject(service, "x-gitswarm.http", fmt.Sprintf("%s would become %s in a preview, which is not a valid host name; choose a shorter name or change `previews.host` in gitswarm.yaml", host, renamed))
		}
		return renamed
	})
	route.Names, route.Shared = nil, false // one certificate per host name
}

// withHosts returns a copy of a route rule in which every host name is mapped through the rename
// function.
func withHosts(rule swarm.RouteRule, rename func(string) string) swarm.RouteRule {
	if rule.Match == swarm.MatchHost {
		rule.Values = slices.Clone(rule.Values)
		for i := range rule.Values {
			rule.Values[i] = rename(rule.Values[i])
		}
	}
	rule.Rules = slices.Clone(rule.Rules)
	for i := range rule.Rules {
		rule.Rules[i] = withHosts(rule.Rules[i], rename)
	}
	return rule
}

// rewriteSteps replaces production's basic auth and forward auth middleware with the preview's
// login. If the route starts with HTTPS redirects, the login comes after them, so that clients do
// not send the password in plaintext.
func (b *builder) rewriteSteps(service string, route swarm.Route, hosts swarm.PreviewHosts) []swarm.RouteStep {
	var kept []swarm.RouteStep
	redirects := 0
	for _, step := range route.Steps {
		switch {
		case step.Ask != nil && b.Rules.Open:
			b.reject(service, "x-gitswarm.http", fmt.Sprintf("route %s uses production's forward auth at %s; remove `previews.open` from gitswarm.yaml to replace it with the preview login", route.Name, step.Ask.URL))
		case step.Ask != nil, step.Auth != nil && !b.Rules.Open:
			continue
		case step.Headers != nil:
			step.Headers = rewriteHeaders(*step.Headers, hosts)
		case step.Redirect != nil:
			step.Redirect = b.rewriteRedirect(service, route, *step.Redirect, hosts)
			if redirects == len(kept) && redirectsToHTTPS(step.Redirect) {
				redirects++
			}
		}
		kept = append(kept, step)
	}
	if b.Rules.Open {
		return kept
	}
	login := swarm.RouteStep{Auth: &swarm.AuthStep{Users: []string{b.Login}, Realm: previewauth.RealmPrefix + b.Name, Remove: true}}
	if !b.Topology.OldManagers {
		login.Auth.CORSHosts = hosts
	}
	return slices.Insert(kept, redirects, login)
}

// HostName returns the host name that replaces a production host name in a preview. It builds the
// name by expanding the given template.
func HostName(template, preview, stack, service, host string) string {
	base, wildcard := strings.CutPrefix(host, "*.")
	name := strings.NewReplacer("{name}", preview, "{stack}", stack, "{service}", service, "{host}", base).Replace(template)
	if wildcard {
		name = "*." + name
	}
	return strings.ToLower(name)
}

// FitsHosts reports whether a preview's name gives a stack valid host names.
func FitsHosts(template, preview string, name swarm.StackName, stack *swarm.Stack) bool {
	for _, service := range stack.Services {
		for _, route := range service.Routes {
			for _, host := range route.Rule.Hosts() {
				if !isValidHostName(HostName(template, preview, string(name), service.Name, host)) {
					return false
				}
			}
		}
	}
	return true
}

func isValidHostName(name string) bool {
	labels := strings.Split(strings.TrimPrefix(name, "*."), ".")
	return len(name) <= 253 && !slices.ContainsFunc(labels, func(label string) bool {
		return label == "" || len(label) > 63 || label[0] == '-' || label[len(label)-1] == '-' ||
			strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-_") != ""
	})
}
