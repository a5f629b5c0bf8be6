package gitsync

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxFindings is the maximum number of errors reported for one file.
const maxFindings = 20

// maxValues is the maximum number of values in one file.
const maxValues = 100_000

var variableName = lazyregexp.New(`^[A-Za-z_][A-Za-z0-9_]*$`)

// listingParser holds the state of parsing one gitswarm.yaml.
type listingParser struct {
	file     string
	findings []swarm.Finding // they refuse the whole file
	mistakes []swarm.Finding // each refuses one stack
	values   int             // number of values visited, including repeats through aliases

	dataSources []dataSource
}

// parseListing parses and validates a gitswarm.yaml. Unknown keys and invalid values are returned
// as findings with line numbers.
func parseListing(file string, data []byte, rule swarm.Discovery) (*listing, []swarm.Finding) {
	r := &listingParser{file: file}
	documents, err := parseDocuments(data)
	if err != nil && len(documents) > 0 && rule == swarm.DiscoverFirstLevel { // this rule ignores all but the first document
		documents, err = append(documents, &yaml.Node{Line: err.Line}), nil
	}
	if err != nil {
		r.reject(err.Line, "gitswarm.yaml", "%s", plain(err.WithoutLine(), 300))
		return nil, r.findings
	}

	all := &listing{environments: map[string]listedEnvironment{}}
	if len(documents) > 1 && rule == swarm.DiscoverFirstLevel {
		all.notes = []swarm.Finding{{
			Rule: ListingFile, Class: swarm.Warned, File: file, Line: max(documents[1].Line, 1),
			Text: "this YAML document is ignored because the source uses the discovery rule of an earlier release: remove the `---` to merge it into the first document",
		}}
		documents = documents[:1]
	}
	for _, document := range documents {
		r.document(document, all)
	}
	if len(r.findings) == 0 {
		r.checkDataSources(all)
	}
	if pr := all.pullRequests; pr != nil && pr.Preview && all.previews == nil && len(r.findings) == 0 {
		r.reject(pr.line, "preview", "preview: true requires a previews section: add `previews: {host: \"{name}.{host}\"}`")
	}
	empty := all.commitStatus == nil && all.pullRequests == nil && all.imageUpdates == nil && all.previews == nil
	if len(all.environments) == 0 && len(all.networks) == 0 && empty && len(r.findings) == 0 {
		r.reject(1, "environments", "no environments are defined: add `environments: {production: {stacks: [{path: DIR}]}}`")
	}
	if len(r.findings) > 0 {
		findings := slices.Concat(r.mistakes[:min(len(r.mistakes), maxFindings)], r.findings)
		slices.SortStableFunc(findings, func(a, b swarm.Finding) int { return a.Line - b.Line })
		return nil, findings
	}
	return all, nil
}

// document parses one YAML document of a gitswarm.yaml into all.
func (r *listingParser) document(document *yaml.Node, all *listing) {
	r.mapping(document, "gitswarm.yaml", map[string]func(*yaml.Node){
		"environments": func(node *yaml.Node) {
			r.anyMapping(node, "environments", func(name string, value *yaml.Node) {
				if !validName.MatchString(name) {
					r.reject(value.Line, "environments", "invalid environment name %q: use lower-case letters, digits, '-' and '_'", plain(name, 80))
				}
				if _, duplicate := all.environments[name]; duplicate {
					r.reject(value.Line, "environments", "environment %q is defined in two YAML documents: merge them", plain(name, 80))
				}
				all.environments[name] = r.environment(value, name)
			})
		},
		"networks":      func(node *yaml.Node) { all.networks = r.networks(node, all.networks) },
		"commit_status": func(node *yaml.Node) { all.commitStatus = r.commitStatus(node) },
		"pull_requests": func(node *yaml.Node) { all.pullRequests = r.pullRequests(node) },
		"image_updates": func(node *yaml.Node) { all.imageUpdates = r.imageUpdates(node) },
		"previews":      func(node *yaml.Node) { all.previews = r.previews(node) },
	})
}

func (r *listingParser) environment(node *yaml.Node, name string) (e listedEnvironment) {
	r.mapping(node, "environment", map[string]func(*yaml.Node){
		"windows": func(node *yaml.Node) { e.windows = r.windows(node) },
		"data":    func(node *yaml.Node) { e.refresh = r.refresh(node, name) },
		"stacks": func(node *yaml.Node) {
			r.sequence(node, "stacks", func(item *yaml.Node) { e.stacks = append(e.stacks, r.stack(item)) })
		},
	})
	return e
}

func (r *listingParser) stack(node *yaml.Node) listed {
	l := listed{line: node.Line}
	before := len(r.findings)
	r.mapping(node, "stack", map[string]func(*yaml.Node){
		"path":      func(node *yaml.Node) { l.path = r.scalar(node, "path") },
		"files":     func(node *yaml.Node) { l.files = r.scalars(node, "files") },
		"env_files": func(node *yaml.Node) { l.envFiles = r.scalars(node, "env_files") },
		"profiles":  func(node *yaml.Node) { l.profiles = r.scalars(node, "profiles") },
		"after":     func(node *yaml.Node) { l.after = r.after(node) },
		"name": func(node *yaml.Node) {
			if l.name = r.scalar(node, "name"); !validName.MatchString(l.name) {
				r.reject(node.Line, "name", "%s", badName(l.name))
				l.name = ""
			}
		},
		"variables": func(node *yaml.Node) {
			l.variables = map[string]string{}
			r.anyMapping(node, "variables", func(name string, value *yaml.Node) {
				if !variableName.MatchString(name) {
					r.reject(value.Line, "variables", "invalid variable name %q", plain(name, 80))
				}
				l.variables[name] = r.scalar(value, "variables."+name)
			})
		},
	})
	if l.path == "" && len(r.findings) == before {
		r.reject(node.Line, "path", "the stack has no path: add `path: DIR`")
	}
	if l.path != "" && r.values < maxValues { // otherwise the stack is unknown, or the rest was not parsed
		l.mistakes, r.findings = slices.Clone(r.findings[before:]), r.findings[:before]
		r.mistakes = append(r.mistakes, l.mistakes...)
	}
	return l
}

// mapping parses a YAML mapping. For each entry, it calls the function registered for that key.
// Unknown keys are rejected.
func (r *listingParser) mapping(node *yaml.Node, field string, keys map[string]func(*yaml.Node)) {
	r.anyMapping(node, field, func(key string, value *yaml.Node) {
		if read, ok := keys[key]; ok {
			read(value)
			return
		}
		known := strings.Join(slices.Sorted(maps.Keys(keys)), ", ")
		r.reject(value.Line, key, "unknown key %q in %s; valid keys: %s", plain(key, 80), field, known)
	})
}

func (r *listingParser) anyMapping(node *yaml.Node, field string, fn func(key string, value *yaml.Node)) {
	if node = yamlnode.Resolve(node); node.Kind != yaml.MappingNode {
		r.rejectKind(node, field, "a mapping")
		return
	}
	seen := map[string]bool{}
	for i := 0; i+1 < len(node.Content) && r.withinLimits(node); i += 2 {
		key, value := node.Content[i], *node.Content[i+1]
		if key.Kind != yaml.ScalarNode || seen[key.Value] {
			r.reject(key.Line, field, "duplicate or invalid key %q", plain(key.Value, 80))
			continue
		}
		seen[key.Value] = true
		if value.Line = max(key.Line, 1); value.Kind == yaml.AliasNode {
			value = *yamlnode.Resolve(&value)
		}
		fn(key.Value, &value)
	}
}

func (r *listingParser) sequence(node *yaml.Node, field string, fn func(*yaml.Node)) {
	if node = yamlnode.Resolve(node); node.Kind != yaml.SequenceNode {
		r.rejectKind(node, field, "a list")
		return
	}
	for _, item := range node.Content {
		if !r.withinLimits(node) {
			return
		}
		fn(yamlnode.Resolve(item))
	}
}

// rejectKind reports a value of the wrong kind. A Unicode space after ":" or "-" turns a collection into text.
func (r *listingParser) rejectKind(node *yaml.Node, field, want string) {
	cause := ""
	if space := textfile.FindUnicodeSpace(node.Line, node.Value); space != nil {
		cause = ", but has " + space.Text
	}
	r.reject(node.Line, field, "%s must be %s%s", field, want, cause)
}

func (r *listingParser) scalar(node *yaml.Node, field string) string {
	node = yamlnode.Resolve(node)
	if node.Kind != yaml.ScalarNode || node.Tag == "!!null" || strings.ContainsRune(node.Value, 0) {
		r.reject(node.Line, field, "%s must be a string; quote it if necessary", field)
		return ""
	}
	return node.Value
}

func (r *listingParser) boolean(node *yaml.Node, field string) bool {
	value, ok := boolean.Parse(r.scalar(node, field))
	if !ok {
		r.reject(node.Line, field, "%s must be true or false", field)
	}
	return value
}

func (r *listingParser) scalars(node *yaml.Node, field string) (scalars []string) {
	r.sequence(node, field, func(item *yaml.Node) { scalars = append(scalars, r.scalar(item, field)) })
	return scalars
}

// withinLimits counts a parsed value and reports whether parsing should continue. Limiting the
// number of values guards against exponential alias expansion. Recursive aliases are harmless
// because the schema has a fixed depth.
func (r *listingParser) withinLimits(node *yaml.Node) bool {
	if r.values++; r.values == maxValues {
		r.reject(node.Line, "gitswarm.yaml", "the file has too many values")
	}
	return r.values < maxValues && len(r.findings) < maxFindings
}

func (r *listingParser) reject(line int, rule, format string, args ...any) {
	if len(r.findings) < maxFindings {
		r.findings = append(r.findings, swarm.Finding{Rule: rule, Class: swarm.Refused, File: r.file, Line: max(line, 1), Text: fmt.Sprintf(format, args...)})
	}
}
