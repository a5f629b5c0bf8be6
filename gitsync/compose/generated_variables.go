package compose

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/generate"
	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/interpolate"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
	"github.com/gitswarm/gitswarm/swarm"
)

// The loader never generates a value. A variable under x-gitswarm.generate acts like a stored one, with
// the value from Project.Generated or else a placeholder. A caller that deploys the stack looks at
// Loaded.Generated, and loads the project again with the values that were missing.

const (
	generateRule     = "x-gitswarm.generate"
	maxGeneratedName = 255
)

// mayDeclare matches a file that declares generated variables or names other files that could.
var mayDeclare = lazyregexp.New(`\b(generate|include|files)\b`)

// Generated returns the variables that the stack declares as generated, sorted by name.
func (l Loaded) Generated() []generate.Declaration { return l.secrecy.Generated }

// declareGenerated adds the generated variables to the stored ones. Env files may refer to them and are
// read first, so it opens the Compose files in a separate pass, whose problems the real one reports.
func (l *loading) declareGenerated() error {
	declares := false
	for _, name := range l.project.Files {
		data, err := l.text(place{file: name}, name)
		if _, ok := errors.AsType[fatal](err); ok {
			return err
		}
		declares = declares || mayDeclare.Match(data)
	}
	if !declares {
		return nil
	}
	probe := newLoading(l.classes.rules, l.from, l.project)
	probe.project.Files = slices.Clone(l.project.Files)
	env, err := probe.environment(probe.project)
	if err != nil {
		env = probe.storedValues()
		maps.Copy(env, l.project.Variables)
	}
	if err := probe.openAll(env); err != nil {
		return err
	}
	declared := map[string]generate.Declaration{}
	for _, doc := range probe.docs {
		if !doc.library {
			l.readDeclarations(doc, declared)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		d := declared[name]
		_, stored := l.project.Stored[name]
		_, overridden := l.project.Variables[name]
		d.Needed = !stored && !overridden
		l.secrecy.Generated = append(l.secrecy.Generated, d)
	}
	l.project = l.project.withGenerated(l.secrecy.Generated)
	return nil
}

// readDeclarations merges the declarations of one file into those of the earlier ones.
func (l *loading) readDeclarations(doc *document, declared map[string]generate.Declaration) {
	replaces := func(node *yaml.Node) bool { return node != nil && (node.Tag == "!reset" || node.Tag == "!override") }
	extension := yamlnode.Lookup(doc.top, "x-gitswarm")
	all := yamlnode.Lookup(extension, "generate")
	if replaces(extension) || replaces(all) {
		clear(declared)
	}
	maps.DeleteFunc(declared, func(name string, _ generate.Declaration) bool { return replaces(yamlnode.Lookup(all, name)) })

	if all = under(under(doc.top, "x-gitswarm"), "generate"); !isMappingOrEmpty(all) {
		l.refuse(place{doc.name, all.Line}, generateRule, "", "must be a mapping of variable names, as in `generate: {DB_PASSWORD: {}}`")
	}
	for _, entry := range pairs(all) {
		name, at := entry.key.Value, place{doc.name, entry.key.Line}
		d, known := declared[name]
		if !known {
			d = generate.Declaration{Name: name, Length: generate.DefaultLength, Alphabet: generate.DefaultAlphabet}
		}
		switch {
		case name == "" || interpolate.Name(name) != name || len(name) > maxGeneratedName:
			l.refuse(at, d.Key(), "", "invalid variable name; use up to %d letters, digits and underscores, not starting with a digit", maxGeneratedName)
		case strings.HasPrefix(name, "COMPOSE_") || strings.HasPrefix(name, "GITSWARM_"):
			l.refuse(at, d.Key(), "", "names that start with COMPOSE_ or GITSWARM_ are reserved; choose another name")
		case !known && len(declared) == generate.MaxVariables:
			l.refuse(at, d.Key(), "", "a stack can generate at most %d variables; remove some, or split the stack", generate.MaxVariables)
			return
		default:
			declared[name] = l.withOptions(d, doc, entry.value)
		}
	}
}

// withOptions applies the keys of a declaration. The table of keys refuses the invalid values of most.
func (l *loading) withOptions(d generate.Declaration, doc *document, options *yaml.Node) generate.Declaration {
	if !isMappingOrEmpty(options) {
		l.refuse(place{doc.name, options.Line}, d.Key(), "", "must be empty or a mapping, as in `%s: {length: 64, alphabet: hex}`", d.Name)
	}
	if node := under(options, "length"); node != nil {
		length, err := strconv.Atoi(doc.text(node))
		if d.Length = length; err != nil || length < generate.MinLength || length > generate.MaxLength {
			l.refuse(place{doc.name, node.Line}, d.Key()+".length", "", "invalid length; use a number of characters from %d to %d", generate.MinLength, generate.MaxLength)
		}
	}
	if node := under(options, "alphabet"); node != nil {
		d.Alphabet = strings.ToLower(doc.text(node))
	}
	if node := under(options, "shared"); node != nil {
		d.Shared, _ = boolean.Parse(doc.text(node))
	}
	return d
}

func isMappingOrEmpty(node *yaml.Node) bool {
	return node == nil || node.Kind == yaml.MappingNode || node.Tag == "!!null"
}

// withGenerated returns the project with the needed variables among its stored ones.
func (p Project) withGenerated(declared []generate.Declaration) Project {
	values := map[string]string{}
	for _, d := range declared {
		if d.Needed {
			values[d.Name] = cmp.Or(p.Generated[d.Name], generate.Placeholder(d.Name))
		}
	}
	if len(values) == 0 {
		return p
	}
	stored := map[string]StoredVariable{}
	maps.Copy(stored, p.Stored)
	for name, value := range values {
		stored[name] = StoredVariable{Value: value}
	}
	if p.Stored = stored; p.WorkTree != nil {
		tree := *p.WorkTree
		tree.DotEnv, tree.Overrides = maps.Clone(values), maps.Clone(values)
		maps.Copy(tree.DotEnv, p.WorkTree.DotEnv)
		maps.Copy(tree.Overrides, p.WorkTree.Overrides)
		p.WorkTree = &tree
	}
	return p
}

// neededGenerated returns the declarations of a loaded stack. A variable that no service uses yet is not
// needed: its value would reach existing data unchecked once one does.
func (l *loading) neededGenerated(stack swarm.Stack) []generate.Declaration {
	declared := slices.Clone(l.secrecy.Generated)
	for i, d := range declared {
		declared[i].Needed = d.Needed && slices.ContainsFunc(l.secrecy.Uses, func(use storedUse) bool {
			gets := func(service swarm.Service) bool { return l.secrecy.inherits(service.Name, use.Service) }
			return use.Name == d.Name && !use.unused && (use.Service == "" || slices.ContainsFunc(stack.Services, gets))
		})
	}
	return declared
}

func (l *loading) isGenerated(name string) bool {
	return slices.ContainsFunc(l.secrecy.Generated, func(d generate.Declaration) bool { return d.Name == name && d.Needed })
}

// hasUserVariables reports whether the project has stored variables that are not generated.
func (l *loading) hasUserVariables() bool {
	names := slices.AppendSeq(slices.Collect(maps.Keys(l.project.Stored)), maps.Keys(l.dotEnvValues()))
	return slices.ContainsFunc(names, func(name string) bool { return !l.isGenerated(name) })
}
