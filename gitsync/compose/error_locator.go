package compose

import (
	"context"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
)

// errorLocator finds the keys that make compose-go reject a project. compose-go reports one error
// at a time, in map iteration order and often without a position. The locator therefore loads each
// resource separately and replaces the other resources with valid stubs. It then adds the
// resource's keys one by one to see which of them fail.
type errorLocator struct {
	*loading
	scratch string
	env     map[string]string
	budget  int // bytes left for trial loads
}

const (
	maxTrialBytes = 4 << 20 // total budget for trial loads, in bytes
	trialOverhead = 4 << 10 // fixed cost charged per trial load, in bytes
	trialRepeats  = 16      // reloads used to pick one of several errors deterministically
)

// stubs holds a minimal valid resource for each section. Stubs replace the resources that a
// fragment refers to. They are also the starting point when keys are tested one by one.
var stubs = map[string]string{
	"services": "{image: spare}", "networks": "{}", "volumes": "{}", "configs": "{external: true}", "secrets": "{external: true}",
}

// find records each error at its source position and reports whether it found any.
func (f *errorLocator) find(ctx context.Context) bool {
	before := len(f.problems)
	for _, include := range []bool{false, true} { // include goes last, after its files are checked
		for _, doc := range f.docs {
			for _, section := range pairs(doc.top) {
				switch name := section.key.Value; {
				case doc.library, include != (name == "include"):
				case stubs[name] == "" || section.value.Kind != yaml.MappingNode:
					f.checkKey(ctx, doc, section, name, "", func(value *yaml.Node) *yaml.Node { return mapping(section.key, value) })
				default:
					for _, part := range pairs(section.value) {
						f.checkResource(ctx, doc, section.key, part)
					}
				}
			}
		}
		if len(f.problems) > before {
			return true
		}
	}
	return false
}

// checkResource locates the errors in one service, network, volume, config or secret.
func (f *errorLocator) checkResource(ctx context.Context, doc *document, section *yaml.Node, part pair) {
	rule, service := section.Value+"."+part.key.Value, ""
	if section.Value == "services" {
		service = part.key.Value
	}
	within := func(value *yaml.Node) *yaml.Node { return mapping(section, mapping(part.key, value)) }
	whole := f.complete(doc, section.Value, part)
	if f.load(ctx, doc, within(whole)) == nil {
		return
	}
	before, valid := len(f.problems), stubFor(section.Value)
	for _, p := range pairs(part.value) {
		with := func(value *yaml.Node) *yaml.Node { return within(withKeyValue(valid, p.key, value)) }
		if f.checkKey(ctx, doc, p, rule+"."+p.key.Value, service, with) {
			valid = withKeyValue(valid, p.key, p.value)
		}
	}
	if len(f.problems) == before {
		f.checkKey(ctx, doc, pair{part.key, whole}, rule, service, within)
	}
}

// checkKey reports whether a key is valid, and records a finding if it is not.
func (f *errorLocator) checkKey(ctx context.Context, doc *document, p pair, rule, service string, within func(value *yaml.Node) *yaml.Node) bool {
	top := within(p.value)
	err := f.load(ctx, doc, top)
	if err == nil {
		return true
	}
	for range trialRepeats {
		if other := f.load(ctx, doc, top); other != nil && other.Error() < err.Error() {
			err = other
		}
	}
	f.refuseFault(place{doc.name, p.key.Line}, rule, service, p, f.plain(f.scratch, err))
	return false
}

// load runs compose-go on a fragment of a Compose file. It adds a stub for each resource that the
// fragment refers to.
func (f *errorLocator) load(ctx context.Context, doc *document, top *yaml.Node) error {
	top = doc.expanded(top)
	text, err := yaml.Marshal(top)
	if f.budget -= len(text) + trialOverhead; err != nil || f.budget < 0 {
		return nil
	}
	for _, other := range f.docs {
		for _, section := range pairs(other.top) {
			for _, part := range pairs(section.value) {
				if stubs[section.key.Value] != "" && under(under(top, section.key.Value), part.key.Value) == nil && strings.Contains(string(text), part.key.Value) {
					addResource(top, section.key, part.key, stubFor(section.key.Value))
				}
			}
		}
	}
	if under(under(top, "services"), "spare") == nil { // a project with no enabled service would be rejected
		addResource(top, &yaml.Node{Kind: yaml.ScalarNode, Value: "services"}, &yaml.Node{Kind: yaml.ScalarNode, Value: "spare"}, stubFor("services"))
	}
	if text, err = yaml.Marshal(top); err != nil {
		return nil
	}
	trialDoc, found := parse(doc.name, text)
	if found != nil {
		return nil
	}
	trial := loading{
		project: f.project, from: f.from, docs: []*document{trialDoc}, texts: map[string][]byte{doc.name: text}, classes: f.classes,
	}
	trial.project.Dir, trial.project.Files = doc.base, []string{doc.name}
	_, err = trial.compose(ctx, f.scratch, maps.Clone(f.env))
	return err
}

// expanded returns a copy of node with aliases resolved and variables interpolated.
func (d *document) expanded(node *yaml.Node) *yaml.Node {
	node = yamlnode.Resolve(node)
	plain := &yaml.Node{Kind: node.Kind, Tag: node.Tag, Value: node.Value, Style: node.Style &^ yaml.TaggedStyle}
	if strings.HasPrefix(node.Tag, "!") && !strings.HasPrefix(node.Tag, "!!") {
		plain.Tag = ""
	}
	switch node.Kind {
	case yaml.ScalarNode:
		if strings.Contains(node.Value, "$") {
			plain.Value = strings.ReplaceAll(d.text(node), "$", "$$")
		}
	case yaml.MappingNode:
		for _, p := range pairs(node) {
			plain.Content = append(plain.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: p.key.Value}, d.expanded(p.value))
		}
	default:
		for _, item := range node.Content {
			plain.Content = append(plain.Content, d.expanded(item))
		}
	}
	return plain
}

func mapping(key, value *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{key, value}}
}

// stubFor returns the parsed stub for a section.
func stubFor(section string) *yaml.Node {
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(stubs[section]), &document); err != nil {
		panic(err) // the stubs are constants
	}
	return document.Content[0]
}

// complete adds a stub value for a required key that is missing, because another file may supply
// it. The required keys are the image of a service and the content of a config or secret.
func (f *errorLocator) complete(doc *document, section string, part pair) *yaml.Node {
	elsewhere := slices.ContainsFunc(f.docs, func(d *document) bool { return d != doc && under(under(d.top, section), part.key.Value) != nil })
	if part.value.Kind != yaml.MappingNode || section != "services" && !elsewhere {
		return part.value
	}
	for _, key := range []string{"image", "build", "file", "environment", "content", "external"} {
		if under(part.value, key) != nil && (key != "environment" || section != "services") {
			return part.value
		}
	}
	if needed := stubFor(section); len(needed.Content) > 0 {
		return withKeyValue(part.value, needed.Content[0], needed.Content[1])
	}
	return part.value
}

// withKeyValue returns a copy of a YAML mapping with the given key set to the given value.
func withKeyValue(in, key, value *yaml.Node) *yaml.Node {
	out := &yaml.Node{Kind: yaml.MappingNode}
	for _, p := range pairs(in) {
		if p.key.Value != key.Value {
			out.Content = append(out.Content, p.key, p.value)
		}
	}
	out.Content = append(out.Content, key, value)
	return out
}

// addResource adds a resource to a section of the top-level mapping, creating the section if
// needed.
func addResource(top, section, name, part *yaml.Node) {
	for i := 0; i+1 < len(top.Content); i += 2 {
		if top.Content[i].Value == section.Value {
			if into := top.Content[i+1]; into.Kind == yaml.MappingNode {
				into.Content = append(slices.Clone(into.Content), name, part)
			}
			return
		}
	}
	top.Content = append(top.Content, section, mapping(name, part))
}
