package previews

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// hostsOf returns the host names of services that have not been converted yet.
func (b *builder) hostsOf(stack swarm.StackName, services ...swarm.Service) (hosts swarm.PreviewHosts) {
	for _, service := range services {
		for _, route := range service.Routes {
			for _, host := range route.Rule.Hosts() {
				name := HostName(b.Rules.Host, b.Name, string(b.productionName(stack)), service.Name, host)
				hosts = append(hosts, swarm.PreviewHost{Production: host, Preview: name})
			}
		}
	}
	return hosts
}

// hostsFor returns all host names of the preview. Those of the service come first, because a
// template with {service} or {stack} gives one production host several names.
func (b *builder) hostsFor(service swarm.Service) swarm.PreviewHosts {
	hosts := append(b.hostsOf(b.Stack.Name, service), b.hosts...)
	seen := map[swarm.PreviewHost]bool{}
	return slices.DeleteFunc(hosts, func(h swarm.PreviewHost) (duplicate bool) {
		duplicate, seen[h] = seen[h], true
		return duplicate
	})
}

var urlHost = regexp.MustCompile(`//[\w*.-]+`)

// rewriteURLs replaces production's host names in the URLs that text contains.
func rewriteURLs(text string, hosts swarm.PreviewHosts) string {
	return urlHost.ReplaceAllStringFunc(text, func(url string) string {
		if _, inPreview := hosts.ToProduction(url); !inPreview {
			url, _ = hosts.ToPreview(url)
		}
		return url
	})
}

// rewriteRedirect returns a redirect that stays in the preview wherever production's stays within
// the preview's stacks. It warns if the redirect sends a route's front page elsewhere.
func (b *builder) rewriteRedirect(service string, route swarm.Route, step swarm.RedirectStep, hosts swarm.PreviewHosts) *swarm.RedirectStep {
	step.To = rewriteURLs(step.To, hosts)
	pattern, err := regexp.Compile(step.Pattern)
	literal := strings.ReplaceAll(step.Pattern, `\`, "")
	writtenForPreview := slices.ContainsFunc(hosts, func(h swarm.PreviewHost) bool { return strings.Contains(literal, h.Preview) })
	if step.Pattern == "" || err != nil || writtenForPreview || b.Topology.OldManagers {
		return &step
	}
	step.Hosts = &hosts
	scheme := "http://"
	if route.TLS {
		scheme = "https://"
	}
	for _, host := range route.Rule.Hosts() {
		from, _ := hosts.ToProduction(scheme + host + "/")
		to := rewriteURLs(pattern.ReplaceAllString(from, step.To), hosts)
		if _, inPreview := hosts.ToProduction(to); !inPreview && urlHost.MatchString(to) {
			b.warn(service, "x-gitswarm.http", fmt.Sprintf("route %s redirects %s to a host outside the preview; "+
				"if another stack serves that host, add the stack with --stack", route.Name, host))
			break
		}
	}
	return &step
}

// redirectsToHTTPS reports whether a redirect only moves clients off plain HTTP.
func redirectsToHTTPS(step *swarm.RedirectStep) bool {
	pattern := strings.TrimPrefix(step.Pattern, "^")
	return step.Scheme != "" || strings.HasPrefix(pattern, "http:") && strings.HasPrefix(step.To, "https:")
}

// rewriteHeaders gives the preview's hosts the place that production's have in a CORS policy and in
// response headers such as Content-Security-Policy.
func rewriteHeaders(step swarm.HeadersStep, hosts swarm.PreviewHosts) *swarm.HeadersStep {
	step.Response = maps.Clone(step.Response)
	for name, value := range step.Response {
		step.Response[name] = rewriteURLs(value, hosts)
	}
	if step.Origins == nil {
		return &step
	}
	cors := *step.Origins
	cors.Origins = nil
	for _, origin := range step.Origins.Origins {
		cors.Origins = append(cors.Origins, rewriteURLs(origin, hosts))
	}
	for _, expr := range cors.Patterns {
		pattern, err := regexp.Compile(expr)
		if err != nil {
			continue // the router closes the route
		}
		for _, host := range hosts {
			for _, scheme := range []string{"http://", "https://"} {
				if pattern.MatchString(scheme + host.Production) {
					cors.Origins = append(cors.Origins, scheme+host.Preview)
				}
			}
		}
	}
	step.Origins = &cors
	return &step
}

// pointAtPreview replaces production's domains in a service's variables, commands and build arguments with the
// preview's. It warns about those that the preview does not serve, without the values, which may be secret.
func (b *builder) pointAtPreview(service *swarm.Service, hosts swarm.PreviewHosts) {
	rewritten := func(key string, values map[string]string) map[string]string {
		values = maps.Clone(values)
		for name, value := range values {
			values[name] = rewriteSetting(value, hosts)
			if rewriteSetting(values[name], b.Topology.Elsewhere) != values[name] {
				b.warn(service.Name, key, name+" leads to a stack of production that is not in the preview"+overrideHint)
			}
		}
		return values
	}
	task := &service.Task
	task.Env = rewritten("environment", task.Env)
	if service.Build != nil {
		service.Build = new(*service.Build)
		service.Build.Args = rewritten("build", service.Build.Args)
	}
	for _, words := range []*[]string{&task.Entrypoint, &task.Command} {
		*words = slices.Clone(*words)
		for i, word := range *words {
			(*words)[i] = rewriteSetting(word, hosts)
		}
	}
}

// settingHost matches the host of a URL, or a value or list item that may be nothing but a host.
var settingHost = regexp.MustCompile(`(//(?:[^/@\s]*@)?|^|,\s*)([\w.-]+)`)

// rewriteSetting replaces production's host names in the value of a setting.
func rewriteSetting(value string, hosts swarm.PreviewHosts) string {
	for _, match := range slices.Backward(settingHost.FindAllStringSubmatchIndex(value, -1)) {
		start, end := match[4], match[5]
		isURL, endsItem := strings.HasPrefix(value[match[2]:], "//"), end == len(value) || strings.ContainsRune(",:/", rune(value[end]))
		if isURL || endsItem {
			value = value[:start] + strings.TrimPrefix(rewriteURLs("//"+value[start:end], hosts), "//") + value[end:]
		}
	}
	return value
}
