package routes

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// These patterns infer the purpose of an undefined middleware from its name. Many stacks use a
// middleware such as "https-redirect" that is defined in Traefik's own stack.
var (
	redirectWords     = lazyregexp.New(`^(redirect(ion|scheme)?|https?|ssl|web|secure|force|only|to|2|global|permanent|[-_])+$`)
	httpsRedirectName = lazyregexp.New(`redirect.*(https|ssl|secure)|(https|ssl|secure).*redirect|http[-_]?(to|2)[-_]?https|force[-_]?(https|ssl)|(https|ssl)[-_]?only`)
	compressName      = lazyregexp.New(`^((response|default)[-_]?)?(gzip|compress|compression|brotli)([-_]?(gzip|compress|compression|response|default))?$`)
)

// maxSteps is the maximum number of middlewares per route, including those in chains.
const maxSteps = 50

// addMiddlewares appends the steps of the named middlewares to route, expanding chains. If a
// middleware is disabled, so is the router that uses it.
func (t *labelResolver) addMiddlewares(route *swarm.Route, names []string, by *router, at setting) {
	for _, name := range names {
		if t.middlewareCount++; t.middlewareCount > maxSteps {
			t.disable(by.component, at, "leads to more than %d middlewares, or back to itself", maxSteps)
			return
		}
		base, external := baseName(name), isExternal(name)
		found, conflict := findByName(t.middlewares, base)
		switch {
		case found == nil || external:
			t.inferMiddleware(route, name, base, external, by, at)
		case conflict:
			t.disable(by.component, at, "names %s, which two services describe in different ways; give one of them another name", name)
		default:
			by.closed = append(by.closed, found.closed...)
			if len(found.hosts) > 0 && !found.security.development && !matchesOnlyHosts(route.Rule, found.hosts) {
				t.disable(by.component, at, "names %s, whose headers.allowedhosts has not all hosts of the rule; let both have the same", name)
			}
			route.Steps = append(route.Steps, found.result...)
			if found.maxBody > 0 && (route.MaxBody == 0 || found.maxBody < route.MaxBody) {
				route.MaxBody = found.maxBody
			}
			t.addMiddlewares(route, found.chain, by, at)
		}
	}
}

// baseName returns a middleware name in lower case, without its @provider suffix.
func baseName(name string) string {
	name, _, _ = strings.Cut(strings.ToLower(name), "@")
	return name
}

// isExternal reports whether name refers to a provider other than labels, as in login@file.
func isExternal(name string) bool {
	_, provider, _ := strings.Cut(strings.ToLower(name), "@")
	return provider != "" && provider != "docker" && provider != "swarm"
}

// matchesOnlyHosts reports whether every host that rule matches is in hosts.
func matchesOnlyHosts(rule swarm.RouteRule, hosts []string) bool {
	other := func(host string) bool {
		return !slices.ContainsFunc(hosts, func(allowed string) bool { return strings.EqualFold(allowed, host) })
	}
	return !rule.AnyHost() && !slices.ContainsFunc(rule.Hosts(), other)
}

// inferMiddleware handles a middleware that the stack does not define. If the name suggests an
// HTTPS redirect or compression, it assumes that behaviour. A wrong guess is safe in these two
// cases, because it cannot expose the route to more clients. Any other name disables the route.
func (t *labelResolver) inferMiddleware(route *swarm.Route, name, base string, external bool, by *router, at setting) {
	switch {
	case redirectWords.MatchString(base) && httpsRedirectName.MatchString(base):
		t.warn(at, "refers to %s, which is not defined by any label in this stack; based on its name, it is treated as a redirect to HTTPS", name)
		route.Steps = append(route.Steps, swarm.RouteStep{Redirect: &swarm.RedirectStep{Scheme: "https", Permanent: true}})
	case compressName.MatchString(base):
		route.Steps = append(route.Steps, swarm.RouteStep{Compress: true})
	case external:
		t.disable(by.component, at, "names %s, which is described outside of labels and not read; describe it by labels traefik.http.middlewares.%s", name, base)
	default:
		t.disable(by.component, at, "names %s, which no label of this stack describes; add labels traefik.http.middlewares.%s", name, base)
	}
}

// definition is a Traefik service or middleware defined by labels.
type definition interface {
	comparable
	about() *component
}

func (p *component) about() *component { return p }

// findByName returns the first definition with the given name. It also reports whether a different
// definition has the same name. Traefik ignores all definitions that conflict in this way.
func findByName[T definition](all []T, name string) (found T, conflict bool) {
	var zero T
	for _, each := range all {
		switch {
		case !strings.EqualFold(each.about().name, name):
		case found == zero:
			found = each
		default:
			conflict = conflict || !found.about().equal(each.about())
		}
	}
	return found, conflict
}
