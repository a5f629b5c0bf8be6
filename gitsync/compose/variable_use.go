package compose

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/interpolate"
	"github.com/gitswarm/gitswarm/swarm"
)

// VariableUse says which stored variables would have an effect on the stack.
func (l Loaded) VariableUse() swarm.VariableUse { return l.secrecy.Readable }

// variableUse returns what the files of a loaded project refer to. Unlike storedUse, it includes variables
// that are not set, so that a new one can be judged without loading the project again.
func (l *loading) variableUse() swarm.VariableUse {
	if l.secrecy.passesAll {
		return ""
	}
	names := l.secrecy.lookedUp
	for _, doc := range l.docs {
		walkKeys(doc.top, keyPath{}, func(at keyPath, node *yaml.Node) {
			mayInherit := slices.Contains(at.keys, "environment") || slices.Contains(at.keys, "args")
			if !mayInherit && !strings.Contains(node.Value, "$") {
				return
			}
			for _, part := range doc.fragments(at, node) {
				if !part.unused {
					names = append(append(names, part.inherits), referencedNames(part.text)...)
				}
			}
		})
	}
	return swarm.NewVariableUse(slices.DeleteFunc(names, func(name string) bool {
		_, overridden := l.project.Variables[name]
		return overridden || name == ""
	}))
}

// referencedNames returns the variables in a text, including those in defaults that do not apply now.
func referencedNames(text string) (names []string) {
	for _, rest := range strings.Split(strings.ReplaceAll(text, "$$", " "), "$")[1:] {
		names = append(names, interpolate.Name(strings.TrimPrefix(rest, "{")))
	}
	return names
}
