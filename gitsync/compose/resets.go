package compose

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
	"github.com/gitswarm/gitswarm/swarm"
)

// reset is a key tagged !reset or !override, which discards the values from earlier files.
type reset struct {
	path  string // "services.web.ports"
	file  string
	until int // the reset applies to the files in l.docs[:until], except the file with the tag
}

// recordResets records the keys that a file tags with !reset or !override. It must be called after
// the file's includes have been opened.
func (l *loading) recordResets(doc *document) {
	var visit func(node *yaml.Node, at string)
	visit = func(node *yaml.Node, at string) {
		if node = yamlnode.Resolve(node); node.Tag == "!reset" || node.Tag == "!override" {
			l.resets = append(l.resets, reset{at, doc.name, len(l.docs)})
			return
		}
		for i := 0; node.Kind == yaml.MappingNode && i+1 < len(node.Content); i += 2 {
			key := node.Content[i].Value
			if key == "<<" {
				visit(node.Content[i+1], at)
				continue
			}
			visit(node.Content[i+1], strings.TrimPrefix(at+"."+key, "."))
		}
	}
	visit(doc.top, "")
}

// withoutReset removes findings about keys that a later file resets. This is needed because
// findings refer to the individual files, not to the merged stack.
func (l *loading) withoutReset(findings []swarm.Finding) []swarm.Finding {
	return slices.DeleteFunc(findings, l.isReset)
}

func (l *loading) isReset(found swarm.Finding) bool {
	return slices.ContainsFunc(l.resets, func(r reset) bool {
		rest, below := strings.CutPrefix(found.Rule, r.path)
		return below && (rest == "" || rest[0] == '.' || rest[0] == '[') && found.File != r.file &&
			slices.ContainsFunc(l.docs[:r.until], func(d *document) bool { return d.name == found.File })
	})
}

// dropResetFindings discards the findings and source positions of keys that a later file resets.
func (l *loading) dropResetFindings() {
	l.problems = l.withoutReset(l.problems)
	l.classes.findings = slices.DeleteFunc(l.classes.findings, func(f finding) bool { return !f.unknown && l.isReset(f.Finding) })
	for path, at := range l.classes.places {
		if l.isReset(swarm.Finding{Rule: path, File: at.file}) {
			delete(l.classes.places, path)
		}
	}
}
