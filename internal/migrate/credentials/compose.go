package credentials

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync/compose/inplace"
	"github.com/gitswarm/gitswarm/internal/migrate/translate"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/interpolate"
	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
)

// Patterns for the keys that lead to a scalar, joined with spaces. A list item has the key "-".
var (
	variableKey    = regexp.MustCompile(` (environment|args|driver_opts|logging options) \S+$|^x-\S+ [A-Z0-9_]+$`)
	assignmentKey  = regexp.MustCompile(` (environment|args|labels) -$`)
	composeFileKey = regexp.MustCompile(`^(x-gitswarm files( -)?|include -( path( -)?)?|services \S+ extends file)$`)
	mountKey       = regexp.MustCompile(`^(services \S+ volumes -( source)?|configs \S+ file)$`)
	envFileKey     = regexp.MustCompile(`^(services \S+|include -) env_file( -( path)?)?$`)
)

// maxNodes bounds the expansion of aliases in one Compose file.
const maxNodes = 1 << 20

// A document is a Compose file whose scalars are being replaced.
type document struct {
	root  *yaml.Node
	edits []inplace.Edit
}

// walk calls visit for each scalar, with the keys that lead to it and the node that contains it. It
// follows aliases and merge keys.
func (d *document) walk(visit func(keys []string, node, parent *yaml.Node)) {
	budget := maxNodes
	var walk func(keys []string, parent *yaml.Node, merged bool)
	walk = func(keys []string, parent *yaml.Node, merged bool) {
		for i, node := range parent.Content {
			key := "-"
			if parent.Kind == yaml.MappingNode {
				if i%2 == 0 {
					continue
				}
				key = parent.Content[i-1].Value
			}
			if budget--; budget < 0 {
				return
			}
			switch node = yamlnode.Resolve(node); {
			case key == "<<" || merged:
				walk(keys, node, node.Kind == yaml.SequenceNode)
			case node.Kind == yaml.ScalarNode:
				visit(append(slices.Clip(keys), key), node, parent)
			default:
				walk(append(slices.Clip(keys), key), node, false)
			}
		}
	}
	walk(nil, d.root, false)
}

// set replaces the value of a scalar.
func (d *document) set(node *yaml.Node, value string) {
	d.edits = append(d.edits, inplace.Edit{Value: new(*node), To: strconv.Quote(value)})
	if node.Value, node.Style = value, 0; strings.HasPrefix(node.Tag, "!!") {
		node.Tag = "!!str"
	}
}

// apply returns the text of the edited document. It keeps the layout of the original unless a value
// cannot be replaced in place, as when it spans lines.
func (d *document) apply(original []byte) ([]byte, error) {
	var got, want any
	text := inplace.Apply(original, d.edits)
	if len(d.edits) == 0 || yaml.Unmarshal(text, &got) == nil && d.root.Decode(&want) == nil &&
		reflect.DeepEqual(got, want) {
		return text, nil
	}
	return yaml.Dump(d.root, yaml.WithIndent(2))
}

// moveFromCompose replaces the credentials in a Compose file with references. A variable is judged by
// its name and value, and any other scalar by its value.
func (p *project) moveFromCompose(d *document) {
	d.walk(func(keys []string, node, _ *yaml.Node) {
		at, prefix, text := strings.Join(keys, " "), "", node.Value
		key := keys[len(keys)-1]
		var number any
		switch {
		case node.Tag == "!!null" || node.Tag == "!reset":
			return
		case strings.HasSuffix(at, " driver_opts o"): // the other options must stay visible
			if m := translate.MountPassword.FindStringSubmatch(text); m != nil && isCredential("PASSWORD", m[2]) {
				d.set(node, strings.Replace(text, m[0], m[1]+p.move(keys[1], keys[1]+"_PASSWORD", m[2]), 1))
			}
			return
		case assignmentKey.MatchString(at):
			key, text, _ = strings.Cut(text, "=")
			prefix = key + "="
		case key == "-" && len(keys) > 1:
			key = keys[len(keys)-2]
		case (node.Tag == "!!int" || node.Tag == "!!float") && node.Decode(&number) == nil:
			text = fmt.Sprint(number) // Compose passes 0x10 as 16
		}
		if isCredential("", text) || variableKey.MatchString(at) && isCredential(key, text) {
			d.set(node, prefix+p.move(keys[min(1, len(keys)-1)], key, text))
		}
	})
}

// A project is the files of a stack, by their paths in its directory.
type project struct {
	files     map[string]translate.File
	docs      map[string]*document
	envFiles  map[string]bool
	raw       map[string]bool          // env files with `format: raw`, which cannot refer to variables
	passAll   map[*yaml.Node]*document // the places that say `env_file: .env`
	mounts    []string                 // the files and directories that containers read
	variables map[string]string        // of the original dotEnv

	reserved []byte            // the user's own files; defining a name that they mention could change their meaning
	moved    map[string]string // credentials by variable name, in Compose's interpolation syntax
}

// load parses a stack's Compose files.
func load(files map[string]translate.File) (*project, error) {
	p := &project{
		files: files, docs: map[string]*document{}, envFiles: map[string]bool{}, raw: map[string]bool{},
		passAll: map[*yaml.Node]*document{}, moved: map[string]string{},
	}
	p.variables, _ = envfile.Parse(dotEnv, files[dotEnv].Data) // validation reports the error
	return p, p.open(translate.ComposeFile)
}

// rewrite replaces the credentials in the Compose files and env files with references.
func (p *project) rewrite() error {
	for _, name := range slices.Concat(sortedKeys(p.docs), sortedKeys(p.envFiles)) {
		if text := p.decode(name); !p.files[name].Generated {
			p.reserved = append(p.reserved, text...)
		}
	}
	for _, name := range sortedKeys(p.docs) {
		p.moveFromCompose(p.docs[name])
	}
	for _, name := range sortedKeys(p.envFiles) {
		p.rewriteEnvFile(name)
	}
	if len(p.passAll) > 0 && (len(p.moved) > 0 || p.raw[dotEnv] && holdsCredentials(p.files[dotEnv].Data, true)) {
		p.splitDotEnv()
	}
	for name, doc := range p.docs {
		text, err := doc.apply(p.files[name].Data)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		p.setData(name, redactComments(text))
	}
	return nil
}

func (p *project) setData(name string, data []byte) {
	file := p.files[name]
	file.Data = data
	p.files[name] = file
}

// decode converts a file to UTF-8 with Unix line endings, if it exists and is text, and returns it.
func (p *project) decode(name string) []byte {
	if text, err := textfile.Decode(p.files[name].Data); err == nil && len(text) > 0 {
		p.setData(name, text)
	}
	return p.files[name].Data
}

// open parses a Compose file and those that it refers to, and records their env files.
func (p *project) open(name string) (err error) {
	var parsed, next yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(p.decode(name)))
	if err := decoder.Decode(&parsed); errors.Is(err, io.EOF) {
		return nil
	} else if err != nil || !errors.Is(decoder.Decode(&next), io.EOF) {
		return fmt.Errorf("%s is not a single valid YAML document", name)
	}
	doc := &document{root: parsed.Content[0]}
	p.docs[name] = doc
	doc.walk(func(keys []string, node, parent *yaml.Node) {
		at := strings.Join(keys, " ")
		if source, _, _ := strings.Cut(p.expand(node.Value), ":"); mountKey.MatchString(at) &&
			(source != "" && keys[0] == "configs" || strings.HasPrefix(source, ".")) {
			p.mounts = append(p.mounts, path.Join(path.Dir(name), source))
		}
		isEnv := envFileKey.MatchString(at)
		if !isEnv && !composeFileKey.MatchString(at) {
			return
		}
		target := p.resolve(name, p.expand(node.Value))
		switch format := yamlnode.Lookup(parent, "format"); {
		case target == "":
		case isEnv:
			p.envFiles[target], p.raw[target] = true, p.raw[target] || format != nil && format.Value == "raw"
			if target == dotEnv && keys[0] == "services" {
				p.passAll[node] = doc
			}
		case p.docs[target] == nil:
			err = cmp.Or(err, p.open(target))
		}
	})
	if own := path.Join(path.Dir(name), dotEnv); len(p.files[own].Data) > 0 { // an included project reads it
		p.envFiles[own] = true
	}
	return err
}

// expand interpolates a path. It returns "" if a variable is not set.
func (p *project) expand(text string) string {
	text, _ = interpolate.Expand(text, func(name string) (string, bool) {
		if value, set := p.variables[name]; set || name != "PWD" {
			return value, set
		}
		return ".", true
	})
	return text
}

// isMounted reports whether a container reads the file itself, so that nothing would expand references in it.
func (p *project) isMounted(name string) bool {
	return slices.ContainsFunc(p.mounts, func(m string) bool { return m == "." || strings.HasPrefix(name+"/", m+"/") })
}

// resolve returns the file that a path in a Compose file refers to, or "". The path is relative to that
// file or, in an override, to the project.
func (p *project) resolve(from, text string) string {
	for _, name := range []string{path.Join(path.Dir(from), text), path.Clean(text)} {
		if _, found := p.files[name]; found {
			return name
		}
	}
	return ""
}

// rewriteEnvFile replaces the credentials in an env file. If that is impossible, it leaves the file
// as it is, and ignore keeps it out of git.
func (p *project) rewriteEnvFile(name string) {
	if name == dotEnv || p.raw[name] || p.isMounted(name) {
		return
	}
	if text, err := p.moveFromEnvFile(name, p.files[name].Data); err == nil {
		p.setData(name, text)
	}
}

// splitDotEnv gives the services with `env_file: .env` a copy of that file. They would otherwise get
// all stored variables, including the credentials of other services.
func (p *project) splitDotEnv() {
	name := "shared.env"
	for len(p.files[name].Data) > 0 {
		name = "_" + name
	}
	p.files[name], p.envFiles[name], p.raw[name] = p.files[dotEnv], true, p.raw[dotEnv]
	p.rewriteEnvFile(name)
	for node, doc := range p.passAll {
		doc.set(node, path.Join(path.Dir(node.Value), name))
	}
}
