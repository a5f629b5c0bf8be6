package compose

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync/compose/inplace"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/interpolate"
	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
)

// document is one compose file as it is written.
type document struct {
	name    string // path in the tree
	top     *yaml.Node
	env     interpolate.Lookup // what its ${} mean
	base    string             // folder that its relative paths start from
	library bool               // reached by extends.file alone: its services are not run
	edits   []inplace.Edit     // to apply before compose-go reads it
	fit     serviceMap         // of a preview's override file; see fitOverride
}

// parse reads one compose file. It is safe on any bytes.
func parse(name string, data []byte) (*document, *located) {
	data, found := decode(name, data)
	if found != nil {
		return nil, found
	}
	decoder := yaml.NewDecoder(strings.NewReader(string(data)))
	var root yaml.Node
	if err := decoder.Decode(&root); err != nil {
		if errors.Is(err, io.EOF) {
			return nil, &located{place: place{name, 1}, text: "the file is empty"}
		}
		return nil, misread(name, textfile.YAMLProblem(data, err))
	}
	var second yaml.Node
	if err := decoder.Decode(&second); !errors.Is(err, io.EOF) {
		if err != nil {
			return nil, misread(name, textfile.YAMLProblem(data, err))
		}
		return nil, &located{place: place{name, second.Line}, text: "a second YAML document starts here; a compose file must contain only one"}
	}

	top := &root
	if root.Kind == yaml.DocumentNode && len(root.Content) == 1 {
		top = root.Content[0]
	}
	if top.Kind != yaml.MappingNode {
		return nil, &located{place: place{name, max(top.Line, 1)}, text: "a compose file must be a mapping with services: at the top level"}
	}
	doc := &document{name: name, top: top}
	if found := doc.measure(); found != nil {
		return nil, found
	}
	if found := doc.oddKey(data); found != nil {
		return nil, found
	}
	return doc, nil
}

// measure refuses what would grow beyond all bounds when aliases are written
// out, and keys that are given twice.
func (d *document) measure() *located {
	m := measuring{doc: d, open: map[*yaml.Node]bool{}}
	return m.visit(d.top, 0)
}

type measuring struct {
	doc     *document
	nodes   int
	visits  int
	aliased int // how many aliases the walk is inside of
	outer   int // line of the outermost of them
	open    map[*yaml.Node]bool
}

func (m *measuring) visit(node *yaml.Node, depth int) *located {
	at := place{m.doc.name, node.Line}
	m.visits++
	if m.aliased == 0 {
		m.nodes++
	}
	switch {
	case m.nodes > maxNodes:
		return &located{place: at, text: fmt.Sprintf("the file has more than %d YAML nodes; split it", maxNodes)}
	case m.visits > maxVisits:
		return &located{place: place{m.doc.name, m.outer}, text: fmt.Sprintf("the file's aliases (*) expand to more than %d YAML nodes", maxVisits)}
	case depth > maxNesting:
		return &located{place: at, text: fmt.Sprintf("YAML is nested deeper than %d", maxNesting)}
	case node.Kind == yaml.ScalarNode && node.Tag == "!!float" && strings.Trim(strings.ToLower(node.Value), "+-.") != "" && strings.Contains(".inf.nan", strings.TrimLeft(strings.ToLower(node.Value), "+-")):
		return &located{place: at, text: fmt.Sprintf("%s is not a valid number in a compose file; put it in quotes", node.Value)}
	}

	if node.Kind == yaml.AliasNode {
		if m.open[node.Alias] {
			return &located{place: at, text: fmt.Sprintf("alias *%s refers to a node that contains it", node.Value)}
		}
		m.open[node.Alias] = true
		if m.aliased == 0 {
			m.outer = node.Line
		}
		m.aliased++
		defer func() { m.aliased--; delete(m.open, node.Alias) }()
		return m.visit(node.Alias, depth+1)
	}
	if node.Anchor != "" && m.aliased == 0 {
		m.open[node] = true
		defer delete(m.open, node)
	}
	if found := m.keys(node); found != nil {
		return found
	}
	for _, child := range node.Content {
		if found := m.visit(child, depth+1); found != nil {
			return found
		}
	}
	return nil
}

func (m *measuring) keys(node *yaml.Node) *located {
	if node.Kind != yaml.MappingNode || m.aliased > 0 {
		return nil
	}
	seen := map[string]int{}
	for i := 0; i+1 < len(node.Content); i += 2 {
		key := node.Content[i]
		if key.Kind != yaml.ScalarNode {
			return &located{place: place{m.doc.name, key.Line}, text: "keys must be strings"}
		}
		if first, ok := seen[key.Value]; ok && key.Value != "<<" {
			return &located{place: place{m.doc.name, key.Line}, text: fmt.Sprintf("duplicate key %s, first defined on line %d; remove one", key.Value, first)}
		}
		seen[key.Value] = key.Line
	}
	return nil
}

// pair is one key of a mapping, with its value.
type pair struct{ key, value *yaml.Node }

// pairs are the keys of a mapping with what << brings in; its own keys win.
// Values that an alias stands for are resolved, and what !reset removes is
// left out.
func pairs(node *yaml.Node) []pair {
	return merged(nil, map[string]bool{}, yamlnode.Resolve(node))
}

func merged(list []pair, seen map[string]bool, node *yaml.Node) []pair {
	if node == nil || node.Kind != yaml.MappingNode {
		return list
	}
	var merges []*yaml.Node
	for i := 0; i+1 < len(node.Content); i += 2 {
		key, value := node.Content[i], yamlnode.Resolve(node.Content[i+1])
		switch {
		case key.Value == "<<" && key.Tag == "!!merge":
			merges = append(merges, value)
		case !seen[key.Value]:
			seen[key.Value] = true
			if value.Tag != "!reset" {
				list = append(list, pair{key, value})
			}
		}
	}
	for _, merge := range merges {
		if merge.Kind == yaml.SequenceNode {
			for _, item := range merge.Content {
				list = merged(list, seen, yamlnode.Resolve(item))
			}
			continue
		}
		list = merged(list, seen, merge)
	}
	return list
}

// under is the value of a mapping's key, or nil.
func under(node *yaml.Node, key string) *yaml.Node {
	for _, p := range pairs(node) {
		if p.key.Value == key {
			return p.value
		}
	}
	return nil
}

// items are the nodes of a list, or the node itself if it is a text, or
// nothing.
func items(node *yaml.Node) []*yaml.Node {
	node = yamlnode.Resolve(node)
	switch {
	case node == nil:
		return nil
	case node.Kind == yaml.ScalarNode && node.Tag != "!!null":
		return []*yaml.Node{node}
	case node.Kind != yaml.SequenceNode:
		return nil
	}
	list := make([]*yaml.Node, 0, len(node.Content))
	for _, item := range node.Content {
		list = append(list, yamlnode.Resolve(item))
	}
	return list
}

// text is a scalar with its variables written out, "" if that fails or if
// node is none.
func (d *document) text(node *yaml.Node) string {
	node = yamlnode.Resolve(node)
	if node == nil || node.Kind != yaml.ScalarNode || node.Tag == "!!null" {
		return ""
	}
	text, err := expand(node.Value, d.env)
	if err != nil {
		return ""
	}
	return text
}

// expand writes out variables. Where none is called PWD, a path that begins with it begins
// at the stack's folder: that is where people start Docker Compose.
func expand(text string, env interpolate.Lookup) (string, error) {
	if rest, found := cutPWD(text, env); found {
		text = "." + rest
	}
	return interpolate.Expand(text, env)
}

// cutPWD returns what follows $PWD at the start of a path, unless that variable is set.
func cutPWD(text string, env interpolate.Lookup) (rest string, found bool) {
	for _, folder := range []string{"$PWD", "${PWD}"} {
		rest, found := strings.CutPrefix(text, folder)
		if !found || rest != "" && rest[0] != '/' && rest[0] != ':' {
			continue
		}
		_, set := env("PWD")
		return rest, !set
	}
	return "", false
}
