package pullrequests

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/swarm"
)

// The variables that describe a preview to its Compose files. The last two also exist with a service's name
// as a suffix, as in GITSWARM_PREVIEW_URL_API.
const (
	nameVariable   = "GITSWARM_PREVIEW"
	commitVariable = "GITSWARM_PREVIEW_COMMIT"
	urlVariable    = "GITSWARM_PREVIEW_URL"
	hostVariable   = "GITSWARM_PREVIEW_HOST"
)

var (
	addressVariable = lazyregexp.New(`GITSWARM_PREVIEW_(?:URL|HOST)\w*(?::\?)?`)
	notInVariable   = lazyregexp.New(`\W`)
)

// addPlaceholders adds a stand-in for each address variable in a file. It is empty unless the file requires
// a value, so that a default applies, as in host: ${GITSWARM_PREVIEW_HOST:-shop.example.org}.
func addPlaceholders(placeholders map[string]string, file []byte) {
	for _, match := range addressVariable.FindAllString(string(file), -1) {
		name, required := strings.CutSuffix(match, ":?")
		if required {
			placeholders[name] = "preview.invalid"
		} else if _, known := placeholders[name]; !known {
			placeholders[name] = ""
		}
	}
}

// An address is one domain of a service in the preview.
type address struct {
	swarm.PreviewHost
	service string
	scheme  string
	foreign bool // of another stack than the one that is being rendered
}

// addresses returns the preview's domains in the order of their importance for a member: its own before
// those of other stacks, and then the shortest first, because that is usually the front page.
func (a *applier) addresses(own *member) (all []address) {
	for _, m := range a.members {
		if m.loaded == nil {
			continue
		}
		for _, service := range m.loaded.Stack.Services {
			for _, route := range service.Routes {
				for _, host := range route.Rule.Hosts() {
					next := address{service: service.Name, scheme: "http", foreign: m != own}
					next.Production, next.Preview = host, previews.HostName(a.rules.Host, a.order.Name, string(m.Stack), service.Name, host)
					if route.TLS {
						next.scheme = "https"
					}
					if route.Closed == "" && !strings.HasPrefix(host, "*") {
						all = append(all, next)
					}
				}
			}
		}
	}
	rank := map[bool]int{true: 1}
	slices.SortStableFunc(all, func(a, b address) int {
		return cmp.Or(rank[a.foreign]-rank[b.foreign], len(a.Production)-len(b.Production), len(b.scheme)-len(a.scheme))
	})
	return all
}

// addressVariables returns the variables for addresses. The first address has precedence.
func addressVariables(addresses []address) map[string]string {
	variables := map[string]string{}
	for _, a := range slices.Backward(addresses) {
		for _, suffix := range []string{"", suffixOf(a.service)} {
			variables[urlVariable+suffix], variables[hostVariable+suffix] = a.scheme+"://"+a.Preview, a.Preview
		}
	}
	return variables
}

func suffixOf(service string) string {
	return "_" + notInVariable.ReplaceAllString(strings.ToUpper(service), "_")
}

// usesAddressOf reports whether a member's files have a variable for a service of another stack.
func (m *member) usesAddressOf(other swarm.Service) bool {
	_, url := m.addresses[urlVariable+suffixOf(other.Name)]
	_, host := m.addresses[hostVariable+suffixOf(other.Name)]
	own, _ := m.loaded.Stack.Service(other.Name)
	return (url || host) && len(other.Routes) > 0 && len(own.Routes) == 0
}

// withProductionHosts undoes the effect of a host variable on a stack's routes, which are translated next.
// A Compose file often uses one variable for both its route and the application's settings. A host that
// is built from one, such as api.${DOMAIN}, is taken from the member as it was loaded without the variables.
func (m *member) withProductionHosts(loaded compose.Loaded, addresses []address) (_ swarm.Stack, warnings []swarm.Finding) {
	stack := loaded.Stack
	stack.Services = slices.Clone(stack.Services)
	for i, service := range stack.Services {
		stack.Services[i].Routes = slices.Clone(service.Routes)
		for j, route := range service.Routes {
			hosts, inspected := route.Rule.Hosts(), m.inspectedHosts(service.Name, j)
			stack.Services[i].Routes[j].Rule = mapHosts(route.Rule, func(host string) string {
				if at := slices.IndexFunc(addresses, func(a address) bool { return a.Preview == host }); at >= 0 {
					return addresses[at].Production
				}
				derived := slices.ContainsFunc(addresses, func(a address) bool { return strings.Contains(host, a.Preview) })
				at := slices.Index(hosts, host)
				if !derived || at < 0 || len(inspected) != len(hosts) || inspected[at] == host {
					return host
				}
				file, line := loaded.Place(service.Name, "x-gitswarm.http")
				warnings = append(warnings, swarm.Finding{
					Rule: "services." + service.Name + ".x-gitswarm.http", Class: swarm.Warned, Service: service.Name, File: file, Line: line,
					Text: "service " + service.Name + ": the preview does not serve " + host + ", because its domains follow previews.host; " +
						"in settings that need this service's domain, use ${" + hostVariable + suffixOf(service.Name) + "}",
				})
				return inspected[at]
			})
		}
	}
	return stack, warnings
}

// inspectedHosts returns the hosts that a service's route has without the address variables.
func (m *member) inspectedHosts(service string, route int) []string {
	if m.loaded == nil {
		return nil
	}
	if found, _ := m.loaded.Stack.Service(service); route < len(found.Routes) {
		return found.Routes[route].Rule.Hosts()
	}
	return nil
}

func mapHosts(rule swarm.RouteRule, replace func(string) string) swarm.RouteRule {
	rule.Values, rule.Rules = slices.Clone(rule.Values), slices.Clone(rule.Rules)
	for i, host := range rule.Values {
		if rule.Match == swarm.MatchHost {
			rule.Values[i] = replace(host)
		}
	}
	for i := range rule.Rules {
		rule.Rules[i] = mapHosts(rule.Rules[i], replace)
	}
	return rule
}
