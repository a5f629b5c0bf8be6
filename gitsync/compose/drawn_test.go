package compose

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// This test generates random Compose files and removes rejected keys until each file
// is accepted. Every remaining key must then affect the stack or the findings, and a key reported
// as having no effect must really have none. Use -rapid.checks=10000 to generate that many files.
func TestNoKeyOfADrawnFileIsLost(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	table := buildSchema()
	rapid.Check(t, func(t *rapid.T) {
		top := drawFile(t, table)
		baseline := loadDrawn(t, w, marshalYAML(t, top))
		for len(baseline.refusals) > 0 {
			if !removeRejected(t, top, baseline.refusals[0]) {
				return
			}
			baseline = loadDrawn(t, w, marshalYAML(t, top))
		}

		text := marshalYAML(t, top)
		for name, saved := range map[string]string{"identical bytes": text, "\\r\\n and a byte-order mark": "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"), "UTF-16": saved(text)} {
			if got := loadDrawn(t, w, saved); got.summary != baseline.summary {
				t.Fatalf("with %s:\ngot  %q\nwant %q\n%s", name, got.summary, baseline.summary, text)
			}
		}
		all := collectEntries(nil, top, "", "")
		for _, warning := range baseline.warnings {
			if strings.HasPrefix(warning.Text, "the IPv6 subnet") {
				continue // concerns one ipam entry; the IPv4 subnet still takes effect
			}
			for _, s := range all {
				if s.rule == warning.Rule && strings.Contains(warning.Text, "has no effect") && !s.anchored() && loadDrawn(t, w, s.without(t, top)).stack != baseline.stack {
					t.Fatalf("%s\nhas an effect in\n%s", FindingText(warning), text)
				}
			}
		}
		for range min(len(all), 8) {
			s := all[choose(t, "key", len(all))]
			if s.anchored() || !s.leaf() || loadDrawn(t, w, s.without(t, top)).summary != baseline.summary {
				continue
			}
			if !s.mayHaveNoEffect(top, baseline) {
				t.Fatalf("%s: %s is silently ignored in\n%s", s.rule, s.value(), text)
			}
		}
	})
}

// removeRejected removes the key that a finding rejects. It returns false if there is no key that
// can be removed.
func removeRejected(t *rapid.T, top *yaml.Node, refused swarm.Finding) bool {
	text := marshalYAML(t, top)
	if lines := strings.Count(text, "\n"); refused.File == "" || refused.Line < 1 || refused.Line > lines || refused.Text == "" || notForPeople.MatchString(refused.Text) {
		t.Fatalf("%s\nis not a user-friendly message for\n%s", FindingText(refused), text)
	}
	var named *entryRef
	for _, s := range collectEntries(nil, top, "", "") {
		if within(refused.Rule, s.rule) {
			named = &s
		}
	}
	switch {
	case named == nil && refused.Rule != "":
		t.Fatalf("%s\nrefers to a key that is not in\n%s", FindingText(refused), text)
	case named == nil || named.anchored():
		return false
	}
	named.cut()
	return true
}

// within reports whether the first key path is equal to or nested under the second.
func within(rule, above string) bool {
	rest, below := strings.CutPrefix(rule, above)
	return below && above != "" && (rest == "" || rest[0] == '.' || rest[0] == '[')
}

// outcome is the result of loading a file: a stack with warnings, or rejections.
type outcome struct {
	refusals, warnings []swarm.Finding
	stack              string // encoded stack and its contents
	summary            string // findings and stack, without line numbers
}

// loadDrawn loads a file as a manager does, in a child process with resource limits.
func loadDrawn(t *rapid.T, w *worker, text string) (o outcome) {
	tree := treeOf(fixtureFiles)
	tree.add("shop/compose.yaml", []byte(text))
	loaded, err := w.load(t.Context(), tree, Project{Dir: "shop"})
	findings := loaded.Findings
	if refused, ok := errors.AsType[*Error](err); ok {
		findings = refused.Findings
	} else if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	for _, f := range findings {
		if f.Class == swarm.Refused {
			o.refusals = append(o.refusals, f)
		} else {
			o.warnings = append(o.warnings, f)
		}
		o.summary += fmt.Sprintf("%s %s: %s\n", f.Class, withoutIndexes(f.Rule), withoutLines.ReplaceAllString(f.Text, "line"))
	}
	loaded.Stack.Services = slices.Clone(loaded.Stack.Services)
	for i := range loaded.Stack.Services {
		service := &loaded.Stack.Services[i]
		service.Line, service.Routes = 0, slices.Clone(service.Routes)
		for j := range service.Routes {
			service.Routes[j].Line = 0
		}
	}
	loaded.Stack.Networks = slices.Clone(loaded.Stack.Networks)
	for i := range loaded.Stack.Networks {
		loaded.Stack.Networks[i].Attachable = false // has no consumer
	}
	data, err := codec.Encode(loaded.Stack)
	if err != nil {
		t.Fatal(err)
	}
	o.stack = string(data)
	for _, key := range slices.Sorted(maps.Keys(loaded.Contents)) {
		o.stack += fmt.Sprintf("\n%s: %q", key, loaded.Contents[key])
	}
	o.summary += o.stack
	return o
}

var withoutLines = regexp.MustCompile(`line \d+`)

// entryRef identifies a mapping key or a list item.
type entryRef struct {
	in      *yaml.Node
	at      int    // index into in.Content
	key     string // as in keySchema.key; for an item, the list's key followed by []
	rule    string // "services.web.ports[0]"
	aliased bool   // an ancestor has an anchor
}

// collectEntries appends every entry under node to list, parents before children.
func collectEntries(list []entryRef, node *yaml.Node, key, rule string) []entryRef {
	aliased := node.Anchor != "" || len(list) > 0 && list[len(list)-1].aliased // the last entry is the parent
	switch node.Kind {
	case yaml.MappingNode:
		for i := 0; i+1 < len(node.Content); i += 2 {
			name := node.Content[i].Value
			below := strings.TrimPrefix(key+"."+name, ".")
			if _, any := wildcardNames[key]; any {
				below = key + ".*"
			}
			s := entryRef{node, i, below, strings.TrimPrefix(rule+"."+name, "."), aliased}
			list = collectEntries(append(list, s), node.Content[i+1], s.key, s.rule)
		}
	case yaml.SequenceNode:
		for i, item := range node.Content {
			s := entryRef{node, i, key + "[]", fmt.Sprintf("%s[%d]", rule, i), aliased}
			list = collectEntries(append(list, s), item, key, s.rule)
		}
	}
	return list
}

func (s entryRef) node() *yaml.Node {
	if s.in.Kind == yaml.MappingNode {
		return s.in.Content[s.at+1]
	}
	return s.in.Content[s.at]
}

// leaf reports whether the entry has no children.
func (s entryRef) leaf() bool { return len(s.node().Content) == 0 }

// value returns the entry's scalar value.
func (s entryRef) value() string { return s.node().Value }

// anchored reports whether an alias may refer to the entry or to part of it.
func (s entryRef) anchored() bool {
	var has func(*yaml.Node) bool
	has = func(node *yaml.Node) bool { return node.Anchor != "" || slices.ContainsFunc(node.Content, has) }
	return s.aliased || has(s.node())
}

// cut removes the entry from the file.
func (s entryRef) cut() {
	width := 1
	if s.in.Kind == yaml.MappingNode {
		width = 2
	}
	s.in.Content = slices.Concat(s.in.Content[:s.at], s.in.Content[s.at+width:])
}

// without returns the text of the file without the entry.
func (s entryRef) without(t *rapid.T, top *yaml.Node) string {
	before := s.in.Content
	defer func() { s.in.Content = before }()
	s.cut()
	return marshalYAML(t, top)
}

// mayHaveNoEffect reports whether it is acceptable for the entry to have no effect: it has a
// warning, it restates a default, or it belongs to an unused resource.
func (s entryRef) mayHaveNoEffect(top *yaml.Node, got outcome) bool {
	for _, f := range got.warnings {
		service, profiles := strings.CutSuffix(f.Rule, ".profiles")
		if within(s.rule, f.Rule) || profiles && within(s.rule, service) || within(s.rule, strings.TrimSuffix(f.Rule, ".driver")) {
			return true
		}
	}
	if s.node().Kind != yaml.ScalarNode || slices.Contains([]string{"", "null", "false", "0", "0s"}, s.value()) || slices.Contains(noOpValues[s.key], s.value()) || slices.Contains(noOpValues[s.key], "*") {
		return true
	}
	section, rest, below := strings.Cut(s.rule, ".")
	name, _, _ := strings.Cut(rest, ".")
	part, services := top, valueOf(top, "services")
	if strings.Contains(s.key, "*") {
		part = valueOf(valueOf(top, section), name)
	}
	for key, other := range noOpWhen {
		if within(strings.TrimSuffix(s.key, "[]"), key) && regexp.MustCompile(other).MatchString(marshalYAML(nil, part)) {
			return true
		}
	}
	if first := valueOf(part, "<<"); first != nil && s.in == part {
		base := valueOf(first.Alias, part.Content[s.at].Value)
		return base != nil && base.Value == s.value()
	}
	return section != "services" && below && !used(services, name, got)
}

// used reports whether the definition of any enabled service mentions name.
func used(services *yaml.Node, name string, got outcome) bool {
	for i := 0; services != nil && i+1 < len(services.Content); i += 2 {
		rule := "services." + services.Content[i].Value + ".profiles"
		runs := !slices.ContainsFunc(got.warnings, func(f swarm.Finding) bool { return f.Rule == rule })
		if runs && strings.Contains(marshalYAML(nil, services.Content[i+1]), name) {
			return true
		}
	}
	return false
}
