// Package templates expands the fields of Swarm templates that depend only on the service. It
// checks that the remaining fields can be expanded later for each task, but does not expand them
// itself.
package templates

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

var (
	field = lazyregexp.New(`^\{\{\s*(\.[A-Za-z.]+)\s*\}\}$`)
	label = lazyregexp.New(`^\{\{\s*(?:index\s+\.Service\.Labels\s+"([^"]+)"|\.Service\.Labels\.(\w+))\s*\}\}$`)
)

// Templated holds the service data that is available to templates.
type Templated struct {
	Stack, Name string
	Image       string
	Labels      map[string]string // deploy.labels
}

// AllLabels returns the service's labels plus those that Docker Swarm adds to stack services.
func (t Templated) AllLabels() map[string]string {
	labels := map[string]string{}
	maps.Copy(labels, t.Labels)
	labels["com.docker.stack.namespace"], labels["com.docker.stack.image"] = t.Stack, t.Image
	return labels
}

// sample returns template values for a representative task. The names are long so that a template
// can take a substring without going out of range.
func (t Templated) sample() swarm.TemplateValues {
	return swarm.TemplateValues{
		Task: swarm.TaskID(t.Stack + "/" + t.Name + ".1.k3x9q2"), Slot: 1, Node: swarm.NodeID(strings.Repeat("n", 32)),
		Hostname: strings.Repeat("h", 63), OS: "linux", Arch: "amd64", Labels: t.AllLabels(),
	}
}

// Fill expands the fields that depend only on the service. Task-specific fields are left for
// swarm.TaskSpec.For to expand later. Fill returns an error if that later expansion would fail.
func (t Templated) Fill(text string) (string, error) {
	var firstErr error
	needsRun := false
	filled := swarm.TemplatePattern.ReplaceAllStringFunc(text, func(template string) string {
		known, plain, err := t.field(template)
		if firstErr == nil {
			firstErr = err
		}
		needsRun = needsRun || !plain
		return known
	})
	if firstErr != nil || !needsRun {
		return filled, firstErr
	}
	if _, err := t.sample().Run(text, nil); err != nil {
		return text, fmt.Errorf("%s: %w", text, err)
	}
	return filled, nil
}

// FillPath is like Fill, but for a path. It also returns every path that the result can later
// expand to.
func (t Templated) FillPath(text string) (string, []string, error) {
	filled, err := t.Fill(text)
	if err != nil {
		return filled, nil, err
	}
	outcomes, err := swarm.Outcomes(filled)
	return filled, outcomes, err
}

// TryFile returns an error if the templated content of a config or secret would fail to expand.
func (t Templated) TryFile(content []byte, files []swarm.File) error {
	_, err := t.sample().FillFile(content, func(kind, name string) (string, bool) {
		return strings.Repeat("x", 256), kind == "env" || slices.ContainsFunc(files, func(f swarm.File) bool { return f.Named(kind, name) })
	})
	return err
}

// field evaluates a template that consists of a single field. It returns the value of a service
// field, or the canonical form of a task field.
func (t Templated) field(template string) (known string, plain bool, err error) {
	if match := label.FindStringSubmatch(template); match != nil {
		return t.AllLabels()[match[1]+match[2]], true, nil
	}
	match := field.FindStringSubmatch(template)
	if match == nil {
		return template, false, nil
	}
	switch plain := "{{" + match[1] + "}}"; {
	case match[1] == ".Service.Name", match[1] == ".Service.ID":
		return t.Stack + "_" + t.Name, true, nil
	case slices.Contains(swarm.TemplateFields(), plain):
		return plain, true, nil
	}
	return "", true, fmt.Errorf("unknown template field %s; use {{.Service.Name}}, {{index .Service.Labels \"LABEL\"}}, %s", template, strings.Join(swarm.TemplateFields(), ", "))
}
