package routes

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/closedroute"
	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/internal/util/editdistance"
	"github.com/gitswarm/gitswarm/swarm"
)

// option describes one Traefik label option of a router, service or middleware.
type option[T any] struct {
	path  string // lower-case path after the name; a trailing dot matches all sub-options
	parse func(*T, setting) error

	// class applies to options without a parse function. Honoured means that the option is not
	// needed, Warned that it has no effect, and Refused that it disables the route.
	class swarm.Class
	text  string
}

// setting is a label that sets an option.
type setting struct {
	Label
	from    *Given
	section string // Compose key that holds the label, such as deploy.labels
	path    string // "loadbalancer.server.port"
	suffix  string // rest of the path after a prefix option, such as a header name
}

// component holds the labels of one router, service or middleware.
type component struct {
	kind     string // "routers"
	name     string // as first written
	from     *Given
	settings []setting // sorted by path
	closed   []string  // reasons why routes that use the component are disabled
}

// label returns the full name of the component's label for a path such as ".rule".
func (p *component) label(path string) string { return "traefik.http." + p.kind + "." + p.name + path }

// find returns the setting with the given path, or the first setting if there is none.
func (p *component) find(path string) setting {
	at := slices.IndexFunc(p.settings, func(s setting) bool { return s.path == path })
	if at < 0 {
		return p.settings[0]
	}
	return p.settings[at]
}

// enabled reports whether an option that has sub-options is turned on. Traefik treats an empty
// value as true, and any other value except "true" as false.
func (p *component) enabled(path string) bool {
	s := p.find(path)
	return s.path != path || s.Value == "" || strings.EqualFold(s.Value, "true")
}

// equal reports whether two components have the same settings.
func (p *component) equal(other *component) bool {
	return slices.EqualFunc(p.settings, other.settings, func(a, b setting) bool { return a.path == b.path && a.Value == b.Value })
}

// apply parses a component's settings according to the option table and stores the results in *to.
func apply[T any](r *builder, to *T, component *component, options []option[T]) {
	for _, s := range component.settings {
		at := slices.IndexFunc(options, func(o option[T]) bool {
			return o.path == s.path || strings.HasSuffix(o.path, ".") && strings.HasPrefix(s.path, o.path)
		})
		if at < 0 {
			r.disable(component, s, "is unknown%s", suggestOption(s.path, options))
			continue
		}
		opt := options[at]
		s.suffix = strings.TrimPrefix(s.path, opt.path)
		if opt.parse != nil {
			if err := opt.parse(to, s); err != nil {
				r.disable(component, s, "%w", err)
			}
			continue
		}
		switch opt.class {
		case swarm.Warned:
			r.warn(s, "has no effect: %s", opt.text)
		case swarm.Refused:
			r.disable(component, s, "%s", opt.text)
		}
	}
}

// disableComponent is like disable, but for an error that concerns the whole component rather than
// one label.
func (r *builder) disableComponent(component *component, format string, args ...any) {
	whole := component.settings[0]
	whole.Name = component.label("")
	r.disable(component, whole, format, args...)
}

// disable disables the routes that use a component, and adds a warning about the offending label.
// The reason is stored in Route.Closed, so changing its wording changes the stack's digest. To reword
// what users see, edit the phrases of package closedroute.
func (r *builder) disable(component *component, s setting, format string, args ...any) {
	text := fmt.Errorf(format, args...).Error()
	component.closed = append(component.closed, s.Name+" "+text)
	r.warn(s, "%s; the route is closed until this is fixed", text)
}

func (r *builder) warn(s setting, format string, args ...any) {
	r.findings = append(r.findings, swarm.Finding{
		Rule: "services." + s.from.Service + "." + s.section + "." + s.Name, Class: swarm.Warned, Service: s.from.Service,
		File: s.File, Line: s.Line, Text: closedroute.Explain(fmt.Sprintf(format, args...)),
	})
}

// suggestOption returns a hint with the option closest to a mistyped path.
func suggestOption[T any](path string, options []option[T]) string {
	best, bestDistance := "", 1+len(path)/4
	for _, known := range options {
		if d := editdistance.Between(path[:min(len(path), 100)], strings.TrimSuffix(known.path, ".")); d < bestDistance {
			best, bestDistance = known.path, d
		}
	}
	if best == "" {
		return "; leave it out"
	}
	return "; write " + best
}

// The following helpers parse label values into fields, as Traefik does.

func text[T any](field func(*T) *string) func(*T, setting) error {
	return func(to *T, s setting) error {
		*field(to) = strings.TrimSpace(s.Value)
		return nil
	}
}

// split splits a comma-separated list, dropping whitespace and empty items.
func split(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

func list[T any](field func(*T) *[]string) func(*T, setting) error {
	return func(to *T, s setting) error {
		*field(to) = append(*field(to), split(s.Value)...)
		return nil
	}
}

func toggle[T any](field func(*T) *bool) func(*T, setting) error {
	return func(to *T, s setting) error {
		value, ok := boolean.Parse(s.Value)
		if !ok {
			return fmt.Errorf("is %q; write true or false", s.Value)
		}
		*field(to) = value
		return nil
	}
}

func number[T any, N ~int | ~int64](field func(*T) *N) func(*T, setting) error {
	return func(to *T, s setting) error {
		value, err := strconv.ParseInt(s.Value, 10, 64)
		if err != nil {
			return fmt.Errorf("is %q; write a number", s.Value)
		}
		*field(to) = N(value)
		return nil
	}
}

// timeout parses a duration such as 30s, or a number of seconds.
func timeout[T any](field func(*T) *time.Duration) func(*T, setting) error {
	return func(to *T, s setting) error {
		value, err := duration.ParseTimeout(s.Value, math.MinInt64) // in Traefik, a negative value disables some timeouts
		if err != nil {
			return fmt.Errorf("is %q; write a time such as 30s", s.Value)
		}
		*field(to) = value
		return nil
	}
}

// expression parses a regular expression.
func expression[T any](field func(*T) *string) func(*T, setting) error {
	return func(to *T, s setting) error {
		*field(to) = strings.TrimSpace(s.Value)
		return checkRegexp(*field(to))
	}
}
