package compose

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync/compose/keys"
	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
	"github.com/gitswarm/gitswarm/swarm"
)

// KeyClass says what becomes of one key of a Compose file, or of one value of it.
type KeyClass = keys.Row

// Table is every key that is known. Keys that begin with x- may stand anywhere and are not
// read; a key that is not in the table is refused.
func Table() []KeyClass { return keys.Table() }

// finding is a Finding with what decides whether it counts.
type finding struct {
	swarm.Finding
	library bool
	unknown bool // compose-go would refuse it, without a place
}

// classification is every key of the stack's files, with its class and place.
type classification struct {
	rules    *keys.Known
	findings []finding
	places   map[string]place // by path: "services.web.ports[0]"
	doc      *document
}

// add classes the keys of one file. Of files that give the same key, the one
// that is added last is where it stands.
func (c *classification) add(doc *document) {
	c.doc = doc
	c.mapping(c.rules, doc.top, "", "")
}

func (c *classification) mapping(in *keys.Known, node *yaml.Node, at, service string) {
	for _, p := range pairs(node) {
		key := p.key.Value
		name := key
		if at != "" {
			name = at + "." + key
		}
		if at == "services" {
			service = key
		}
		c.note(name, p.key.Line)

		next := in.Key(key)
		switch {
		case in.Extension(key) && keys.NearMiss(key):
			c.report(swarm.Warned, name, service, p.key.Line, "has no effect: unknown extension field; did you mean x-gitswarm?")
		case in.Extension(key):
			c.report(swarm.Honoured, name, service, p.key.Line, "extension field; ignored")
		case next == nil:
			c.report(swarm.Refused, name, service, p.key.Line, in.Unknown(key))
			c.findings[len(c.findings)-1].unknown = true
		default:
			c.value(next, p, name, service)
		}
	}
}

func (c *classification) value(in *keys.Known, p pair, at, service string) {
	if len(in.Rows) > 0 {
		row := in.Class(c.doc.text(p.value))
		c.report(row.Class, at, service, p.key.Line, withoutLinks(row.Text))
	}
	if in.Free {
		return
	}
	if why := in.Misread(p.value); why != "" {
		c.report(swarm.Refused, at, service, p.value.Line, p.value.Value+" "+why)
		c.findings[len(c.findings)-1].unknown = true
	}
	switch p.value.Kind {
	case yaml.MappingNode:
		c.mapping(in, p.value, at, service)
	case yaml.SequenceNode:
		for i, item := range p.value.Content {
			name := fmt.Sprintf("%s[%d]", at, i)
			c.note(name, item.Line)
			if item = yamlnode.Resolve(item); item.Kind == yaml.MappingNode {
				c.mapping(in, item, name, service)
			}
		}
	}
}

func (c *classification) note(name string, line int) {
	if _, ok := c.places[name]; !ok || !c.doc.library {
		c.places[name] = place{c.doc.name, line}
	}
}

func (c *classification) report(class swarm.Class, rule, service string, line int, text string) {
	c.findings = append(c.findings, finding{
		Finding: swarm.Finding{Rule: rule, Class: class, Service: service, File: c.doc.name, Line: line, Text: text},
		library: c.doc.library,
	})
}

// at is where a path stands, or the nearest path above it.
func (c *classification) at(path string) place {
	for path != "" {
		if found, ok := c.places[path]; ok {
			return found
		}
		path = path[:max(strings.LastIndexAny(path, ".["), 0)]
	}
	return place{}
}

// refusedIn lists the keys of a merged service that are refused, whichever
// file they came from: "security_opt".
func (c *classification) refusedIn(service map[string]any) map[string]keys.Row {
	found := map[string]keys.Row{}
	refusedBelow(c.rules.Below["services"].Below["*"], service, "", found)
	return found
}

func refusedBelow(in *keys.Known, value any, at string, found map[string]keys.Row) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			refusedBelow(in, item, at, found)
		}
	case map[string]any:
		for key, item := range value {
			name := strings.TrimPrefix(at+"."+key, ".")
			next := in.Key(key)
			if in.Extension(key) || item == nil && next != nil {
				continue
			}
			if next == nil {
				found[name] = keys.Row{Class: swarm.Refused, Text: in.Unknown(key)}
				continue
			}
			if row := next.Class(scalar(item)); row.Class == swarm.Refused {
				found[name] = row
				continue
			}
			if !next.Free {
				refusedBelow(next, item, name, found)
			}
		}
	}
}

// scalar is a loaded value as it would be written, "" for lists and mappings.
func scalar(value any) string {
	switch value.(type) {
	case nil, []any, map[string]any:
		return ""
	}
	return fmt.Sprint(value)
}
