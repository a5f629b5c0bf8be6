package routes

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// serviceLabels holds the parsed Traefik labels of one service.
type serviceLabels struct {
	*builder
	from      *Given
	section   string
	parts     []*component
	disabled  bool     // traefik.enable is false
	enabledBy *setting // the label that sets traefik.enable to true
	closed    string   // if set, the reason why all of the service's routes are disabled
	warned    map[string]bool
}

// groupLabels groups the labels of a service by the router, service or middleware that they
// configure.
func (r *builder) groupLabels(from *Given) *serviceLabels {
	d := &serviceLabels{builder: r, from: from, warned: make(map[string]bool)}
	for _, label := range d.labels() {
		d.classify(setting{Label: label, from: from, section: d.section})
	}
	for _, p := range d.parts {
		slices.SortStableFunc(p.settings, func(a, b setting) int { return cmp.Compare(a.path, b.path) })
	}
	if len(d.parts) > 0 && !d.disabled && d.closed == "" && from.HTTP == nil {
		d.applyProviderFilter(d.parts[0].settings[0])
	}
	if d.enabledBy != nil && len(d.parts) == 0 && len(d.warned) == 0 && from.HTTP == nil {
		d.warn(*d.enabledBy, noRule, from.Service)
	}
	return d
}

const noRule = "creates no route because no router has a rule; add traefik.http.routers.%s.rule=Host(`example.org`)"

func isTraefik(label Label) bool {
	return len(label.Name) > 8 && strings.EqualFold(label.Name[:8], "traefik.")
}

// labels returns the Traefik labels that apply to the service. It prefers deploy.labels, which
// Traefik uses in Swarm mode, and falls back to the container labels.
func (d *serviceLabels) labels() []Label {
	traefikOnly := func(labels []Label) []Label {
		return slices.DeleteFunc(slices.Clone(labels), func(l Label) bool { return !isTraefik(l) })
	}
	service, container := traefikOnly(d.from.Labels), traefikOnly(d.from.ContainerLabels)
	if len(service) == 0 {
		d.section = "labels"
		return container
	}
	d.section = "deploy.labels"
	for _, label := range container {
		if !slices.ContainsFunc(service, func(l Label) bool { return l.Name == label.Name && l.Value == label.Value }) {
			d.warnOnce("container", setting{Label: label, from: d.from, section: "labels"}, "has no effect because deploy.labels also contains Traefik labels; move it there")
		}
	}
	return service
}

// warnOnce emits at most one warning per topic and service.
func (d *serviceLabels) warnOnce(topic string, s setting, format string, args ...any) {
	if !d.warned[topic] {
		d.warned[topic] = true
		d.warn(s, format, args...)
	}
}

// classify dispatches a label according to its prefix.
func (d *serviceLabels) classify(s setting) {
	words := strings.Split(strings.ToLower(s.Name), ".")
	switch first := words[1]; {
	case first == "enable":
		on, ok := boolean.Parse(s.Value)
		if !ok {
			d.closed = "traefik.enable is neither true nor false"
			d.warn(s, "invalid value %q; use true or false; the service's routes are closed until this is fixed", s.Value)
		}
		if d.disabled = ok && !on; on {
			d.enabledBy = &s
		}
	case first == "docker" || first == "swarm":
		// Selects the network that Traefik uses to reach replicas. Nodes can reach them on any
		// network.
	case strings.HasPrefix(first, "constraint"):
		d.checkConstraintLabel(s)
	case first == "http" && len(words) > 3 && slices.Contains([]string{"routers", "services", "middlewares"}, words[2]):
		d.addSetting(s, words)
	case first == "tcp" || first == "udp":
		d.warnOnce(first, s, "has no effect: only HTTP routes are supported; publish the port with ports:")
	case first == "tls":
		d.warnOnce(first, s, "has no effect: the cluster provides a certificate for each domain; to use your own, run `gitswarm cert set`")
	case first == "http":
		d.warn(s, "has no effect: not a valid Traefik label")
	default:
		d.warnOnce("old", s, "has no effect: this label format was removed in Traefik 2; use traefik.http.routers.%s.rule=Host(`example.org`)", d.from.Service)
	}
}

// checkConstraintLabel handles a label that assigns the service to one of several Traefik
// instances. The routes are disabled if the labels do not match Traefik's provider constraints. If
// the constraints are unknown, the routes are disabled unless the label's value contains "public".
func (d *serviceLabels) checkConstraintLabel(s setting) {
	matches, known := d.matchesConstraints()
	switch {
	case known && !matches:
		d.closed = s.Name + "=" + s.Value + " does not fit what Traefik is started with"
		d.warn(s, "does not match providers.….constraints of the Traefik service in this file, so the service's routes are closed; add the labels that the constraints require")
	case !known && !strings.Contains(strings.ToLower(s.Value), "public"):
		d.closed = s.Name + "=" + s.Value + " chooses another Traefik than a public one"
		d.warn(s, "selects a non-public Traefik instance, so the service's routes are closed; remove the label to open them, or start a Traefik service in this file with --providers.swarm.constraints=Label(`%s`,`%s`)", s.Name, s.Value)
	}
}

// matchesConstraints reports whether the service matches the provider constraints of the Traefik
// service in this stack. The second result is false if the constraints cannot be evaluated.
func (d *serviceLabels) matchesConstraints() (matches, known bool) {
	if d.section == "labels" {
		return d.static.matchesConstraints(d.from.ContainerLabels)
	}
	return d.static.matchesConstraints(d.from.Labels)
}

// applyProviderFilter ignores a service's labels if the Traefik service in this stack would not
// discover that service.
func (d *serviceLabels) applyProviderFilter(s setting) {
	matches, known := d.matchesConstraints()
	switch {
	case known && !matches:
		d.warn(s, "has no effect because the service's labels do not match providers.….constraints of the Traefik service in this file; add the labels that the constraints require")
	case d.static.onlyEnabled && d.enabledBy == nil:
		d.warn(s, "has no effect because the Traefik service in this file only exposes services with traefik.enable=true; add that label")
	default:
		return
	}
	d.disabled = true
}

var indexPattern = lazyregexp.New(`\[\d+\]`)

// addSetting adds a label such as traefik.http.routers.NAME.rule to the component that it
// configures.
func (d *serviceLabels) addSetting(s setting, words []string) {
	kind, name := words[2], strings.Split(s.Name, ".")[3]
	if name == "" {
		d.warn(s, "has no effect because the name after %s is empty; check for an unset variable", kind)
		return
	}
	s.path = indexPattern.ReplaceAllString(strings.Join(words[4:], "."), "[]")
	at := slices.IndexFunc(d.parts, func(p *component) bool { return p.kind == kind && strings.EqualFold(p.name, name) })
	if at < 0 {
		at = len(d.parts)
		d.parts = append(d.parts, &component{kind: kind, name: name, from: d.from})
	}
	d.parts[at].settings = append(d.parts[at].settings, s)
}
