package keys

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/interpolate"
	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
	"github.com/gitswarm/gitswarm/swarm"
)

// Closed represents a project whose encrypted files cannot be decrypted. It determines which errors
// might be caused by the missing values.
type Closed struct {
	Known *Known

	// Read returns a file's text and the placeholder that replaces its encrypted values. The
	// placeholder is "" for a plaintext file. Read is called once per file.
	Read func(name string) (text []byte, hidden string)

	// Hidden reports whether a variable may get its value from an encrypted file. If it is nil, any may.
	Hidden func(variable string) bool

	files map[string]parsedFile
}

type parsedFile struct {
	top         *yaml.Node // nil if the file is empty or not valid YAML
	placeholder string
	empty       bool
}

// MayMend reports whether an error might disappear once the project's files are decrypted. This is
// the case if a variable is not set, or if the rejected value is encrypted or has a hidden variable.
func (c *Closed) MayMend(refusal swarm.Finding) bool {
	file := c.file(refusal.File)
	if refusal.Code == swarm.FindingUnsetVariable || file.placeholder != "" && file.empty {
		return true
	}
	if file.top == nil {
		return false
	}
	key, value := c.Known.find(file.top, refusal.Rule)
	if key == nil || len(key.Rows) == 1 && key.Rows[0].Value == "" && key.Rows[0].Class == swarm.Refused {
		return false // rejected regardless of its value
	}
	line := 0
	if refusal.Rule == "" && refusal.Line > 1 {
		line = refusal.Line
	}
	return c.mayDependOnSecret(value, file.placeholder, line, map[*yaml.Node]bool{})
}

func (c *Closed) file(name string) parsedFile {
	if file, ok := c.files[name]; ok {
		return file
	}
	text, placeholder := c.Read(name)
	file := parsedFile{placeholder: placeholder, empty: len(text) == 0}
	var document yaml.Node
	if yaml.Unmarshal(text, &document) == nil && len(document.Content) > 0 {
		file.top = document.Content[0]
	}
	if c.files == nil {
		c.files = make(map[string]parsedFile)
	}
	c.files[name] = file
	return file
}

// find looks up a key path such as "services.web.ports[0]" and returns the deepest YAML node that
// exists on that path. The returned Known is nil if the key is not in the table.
func (r *Known) find(node *yaml.Node, path string) (*Known, *yaml.Node) {
	node = yamlnode.Resolve(node)
	path = strings.TrimPrefix(path, ".")
	for i, child := range node.Content {
		name := fmt.Sprintf("[%d]", i)
		if node.Kind == yaml.MappingNode {
			if i%2 == 1 {
				continue
			}
			name, child = child.Value, node.Content[i+1]
		}
		rest, ok := strings.CutPrefix(path, name)
		if !ok || rest != "" && rest[0] != '.' && rest[0] != '[' {
			continue
		}
		next := r
		if node.Kind == yaml.MappingNode && !r.Free {
			next = r.Key(name)
		}
		if next == nil {
			return nil, child
		}
		return next.find(child, rest)
	}
	return r, node
}

// mayDependOnSecret reports whether a value contains a hidden variable or an encrypted placeholder. If
// line is not 0, only scalars on that line are considered.
func (c *Closed) mayDependOnSecret(node *yaml.Node, placeholder string, line int, seen map[*yaml.Node]bool) bool {
	if node == nil || seen[node] {
		return false
	}
	seen[node] = true
	if node.Kind == yaml.ScalarNode && (line == 0 || node.Line == line) {
		return c.hasHiddenVariable(node.Value) || placeholder != "" && strings.Contains(node.Value, placeholder)
	}
	return c.mayDependOnSecret(node.Alias, placeholder, line, seen) ||
		slices.ContainsFunc(node.Content, func(child *yaml.Node) bool { return c.mayDependOnSecret(child, placeholder, line, seen) })
}

func (c *Closed) hasHiddenVariable(text string) bool {
	references := strings.Split(strings.ReplaceAll(text, "$$", ""), "$")[1:]
	return slices.ContainsFunc(references, func(rest string) bool {
		return c.Hidden == nil || c.Hidden(interpolate.Name(strings.TrimPrefix(rest, "{")))
	})
}
