package swarm

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// TemplateValues holds the data available to a task's templates: its identity and the node it runs
// on.
type TemplateValues struct {
	Task     TaskID
	Slot     int // 0 for services that run one task per node
	Node     NodeID
	Hostname string // the node's hostname
	OS, Arch string // the node's GOOS and GOARCH

	Labels map[string]string // the service's labels; see TaskSpec.ServiceLabels
}

// TemplateFields returns the placeholders that a spec can contain, in their canonical form, such as
// "{{.Node.Hostname}}".
func TemplateFields() []string {
	pairs, fields := TemplateValues{}.pairs(), []string(nil)
	for i := 0; i < len(pairs); i += 2 {
		fields = append(fields, pairs[i])
	}
	return fields
}

// pairs returns alternating placeholders and values, as strings.NewReplacer expects.
func (s TemplateValues) pairs() []string {
	slot := strconv.Itoa(s.Slot)
	if s.Slot == 0 {
		slot = string(s.Node)
	}
	machine := cmp.Or(unameMachines[s.Arch], s.Arch)
	return []string{
		"{{.Node.ID}}", string(s.Node),
		"{{.Node.Hostname}}", s.Hostname,
		"{{.Node.Platform.OS}}", s.OS,
		"{{.Node.Platform.Architecture}}", machine,
		"{{.Task.ID}}", s.Task.Hostname(),
		"{{.Task.Name}}", strings.Replace(string(s.Task), "/", "_", 1),
		"{{.Task.Slot}}", slot,
	}
}

// Fill expands the placeholders in text. Text that uses conditions or functions is executed as a
// template; if execution fails for this task, the text is returned unchanged.
func (s TemplateValues) Fill(text string) string {
	if !strings.Contains(text, "{{") {
		return text
	}
	if needsExecution(text) {
		filled, err := s.Run(text, nil)
		if err != nil {
			return text
		}
		return filled
	}
	return strings.NewReplacer(s.pairs()...).Replace(text)
}

// FillHostname is like Fill but truncates an expanded result to the maximum hostname length.
func (s TemplateValues) FillHostname(text string) string {
	name := s.Fill(text)
	if name != text && len(name) > maxHostname {
		name = strings.Trim(name[len(name)-maxHostname:], "-.") // keep the suffix, which distinguishes tasks
	}
	return name
}

// maxHostname is the maximum length of a DNS label (RFC 1035).
const maxHostname = 63

// For returns a copy of the spec with its templates expanded for one task.
func (t TaskSpec) For(values TemplateValues) TaskSpec {
	if !t.Templates {
		return t
	}
	t.Templates, values.Labels = false, t.ServiceLabels
	t.Hostname = values.FillHostname(t.Hostname)
	t.Env, t.Labels = values.fillAll(t.Env), values.fillAll(t.Labels)
	t.Networks = slices.Clone(t.Networks)
	for i := range t.Networks {
		t.Networks[i].Aliases = slices.Clone(t.Networks[i].Aliases)
		for j, name := range t.Networks[i].Aliases {
			t.Networks[i].Aliases[j] = values.FillHostname(name)
		}
	}
	t.Mounts = slices.Clone(t.Mounts)
	for i := range t.Mounts {
		mount := &t.Mounts[i]
		mount.Source, mount.Target, mount.Subpath = values.Fill(mount.Source), values.Fill(mount.Target), values.Fill(mount.Subpath)
	}
	t.HostAccess.Grants = slices.Clone(t.HostAccess.Grants)
	for i := range t.HostAccess.Grants {
		t.HostAccess.Grants[i].Value = values.Fill(t.HostAccess.Grants[i].Value)
	}
	return t
}

func (s TemplateValues) fillAll(texts map[string]string) map[string]string {
	texts = maps.Clone(texts)
	for key, text := range texts {
		texts[key] = s.Fill(text)
	}
	return texts
}
