// Package rulefile parses the YAML files that define custom policy rules. Any error rejects the
// whole set of files, because a rule that is silently skipped enforces nothing.
//
// Each rule is a single CEL expression with inline examples. The format avoids common pitfalls of
// policy engines: an example that matches nothing fails, a misspelled field is a compile error, and
// every exception expires.
package rulefile

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// Folder is the directory of a repository that holds its rule files.
const Folder = ".gitswarm/policies"

// Limits per repository.
const (
	MaxFiles      = 100
	MaxBytes      = 256 << 10 // per file
	maxRules      = 200
	maxExceptions = 1000
	maxExamples   = 1000
	maxExpression = 4000 // characters
	maxMessage    = 500  // characters
	maxFindings   = 20
)

// A File is the name and raw content of a rule file.
type File struct {
	Name string // path in the repository
	Data []byte
}

// Set is the combined, compiled content of a group of rule files.
type Set struct {
	policy.Own
	Names    []string  // names of all rules, sorted
	Written  []string  // names of the user-defined rules, in file order
	Examples []Example // in file order

	files []File
}

// An Example is a test case for a rule.
type Example struct {
	Rule    string
	Bad     bool   // whether the example is expected to violate the rule
	Compose string // a complete Compose file
	File    string
	Line    int
}

// ruleName matches valid rule names, which have the same form as the built-in ones.
var ruleName = lazyregexp.New(`^[a-z0-9][a-z0-9-]{0,62}$`)

// registryName matches a registry host with an optional port and repository path prefix.
var registryName = lazyregexp.New(`^[a-z0-9][a-z0-9.-]*(:[0-9]+)?(/[a-z0-9][a-z0-9._-]*)*/?$`)

// parser accumulates the content of a set of rule files.
type parser struct {
	set           *Set
	findings      []swarm.Finding
	rules         []policy.Rule
	uses          []use
	registries    []string
	firstRegistry use // location of the first entry of registries
	exceptions    []exception
	whenLines     map[string]int // line on which each rule's expression starts, by rule name
	file          string         // name of the current file
}

// Read parses and compiles the rule files of a repository or cluster. If they are invalid, it
// returns a nil Set and findings that give the file, line and fix for each error.
func Read(files []File) (*Set, []swarm.Finding) {
	r := &parser{set: &Set{files: files}, whenLines: map[string]int{}}
	for _, file := range files {
		r.file = file.Name
		if len(file.Data) > MaxBytes {
			r.reject(1, "", "the file is larger than %d KiB: split it", MaxBytes>>10)
			continue
		}
		r.parseFile(file.Data)
	}
	r.selectRules()
	r.addExceptions()
	r.checkLimits()
	if len(r.findings) > 0 {
		return nil, r.findings
	}

	compiled, err := policy.Compile(r.rules)
	r.addCompileErrors(err)
	if len(r.findings) > 0 {
		return nil, r.findings
	}
	r.set.Rules = compiled
	for _, rule := range r.rules {
		r.set.Names = append(r.set.Names, rule.Name)
	}
	slices.Sort(r.set.Names)
	return r.set, nil
}

// parseFile adds the content of one file.
func (r *parser) parseFile(data []byte) {
	text, err := textfile.Decode(data)
	if problem, ok := errors.AsType[*textfile.Problem](err); ok {
		r.reject(problem.Line, "", "%s", problem.WithoutLine())
		return
	}
	parsed, problems := parse(text)
	for _, problem := range problems {
		r.reject(problem.Line, "", "%s", problem.WithoutLine())
	}
	for _, entry := range parsed.Use {
		entry.file = r.file
		r.uses = append(r.uses, entry)
	}
	for _, entry := range parsed.Exceptions {
		entry.file = r.file
		r.exceptions = append(r.exceptions, entry)
	}
	for _, registry := range parsed.Registries {
		if !registryName.MatchString(registry.text) {
			r.reject(registry.line, policy.Registries, "invalid registry %q: use a name such as registry.example.org or docker.io/library", truncate(registry.text))
		}
		if len(r.registries) == 0 {
			r.firstRegistry = use{file: r.file, line: registry.line}
		}
		r.registries = append(r.registries, registry.text)
	}
	for _, rule := range parsed.Rules {
		r.rule(rule)
	}
}

// rule validates and adds a user-defined rule.
func (r *parser) rule(w rule) {
	reject := func(line int, format string, args ...any) { r.reject(max(line, w.line), w.Name.text, format, args...) }
	switch name := w.Name.text; {
	case name == "":
		reject(0, "the rule has no name: add `name:`")
		return
	case !ruleName.MatchString(name):
		reject(w.Name.line, "invalid rule name %q: use lower-case letters, digits and '-'", truncate(name))
	case reserved(name):
		reject(w.Name.line, "%s is the name of a built-in rule: choose another name", name)
	case slices.ContainsFunc(r.rules, func(other policy.Rule) bool { return other.Name == name }):
		reject(w.Name.line, "duplicate rule name %s: rename one of the rules", name)
	}
	if w.When.text == "" {
		reject(0, "rule %s has no condition: add `when:`, as in `when: service.tag == \"latest\"`", w.Name.text)
	}
	if w.Message.text == "" {
		reject(0, "rule %s has no message: add a `message:` that explains how to fix a violation", w.Name.text)
	}
	if len(w.When.text) > maxExpression || len(w.Message.text) > maxMessage {
		reject(w.When.line, "rule %s is too long: the limits are %d characters for when, and %d for message", w.Name.text, maxExpression, maxMessage)
	}
	class, known := effects[w.Effect.text]
	if !known {
		reject(w.Effect.line, "unknown effect %q: must be deny, warn or audit", truncate(w.Effect.text))
	}
	r.whenLines[w.Name.text] = w.When.line
	r.set.Written = append(r.set.Written, w.Name.text)
	r.rules = append(r.rules, policy.Rule{
		Name: w.Name.text, Key: w.Key.text, Offend: w.When.text, Says: strings.TrimSpace(w.Message.text), Effect: class, File: r.file, Line: w.line,
	})
	for _, group := range []struct {
		bad  bool
		list []example
	}{{true, w.Examples.Bad}, {false, w.Examples.Good}} {
		for _, e := range group.list {
			r.set.Examples = append(r.set.Examples, Example{Rule: w.Name.text, Bad: group.bad, Compose: e.compose, File: r.file, Line: e.line})
		}
	}
}

// effects maps the values of `effect:` to finding classes.
var effects = map[string]swarm.Class{"": swarm.Refused, "deny": swarm.Refused, "warn": swarm.Warned, "audit": swarm.Audited}

// reserved reports whether name belongs to a built-in or optional rule.
func reserved(name string) bool {
	named := func(rule policy.Rule) bool { return rule.Name == name }
	return name == strict || name == policy.Registries || slices.ContainsFunc(policy.Builtin(), named) || slices.ContainsFunc(policy.Stricter(nil), named)
}

// strict is the name that enables all rules in policy.Stricter.
const strict = "strict"

// selectRules adds the optional rules enabled by `use:`. An entry for a specific rule takes
// precedence over `strict`.
func (r *parser) selectRules() {
	optional, chosen := policy.Stricter(r.registries), map[string]use{}
	for _, u := range r.uses {
		r.file = u.file
		class, known := effects[u.effect.text]
		switch _, duplicate := chosen[u.name]; {
		case !known:
			r.reject(u.line, u.name, "unknown effect %q: must be deny, warn or audit", truncate(u.effect.text))
		case duplicate:
			r.reject(u.line, u.name, "%s is listed twice: remove one", u.name)
		case u.name == policy.Registries && len(r.registries) == 0:
			r.reject(u.line, u.name, "no registries are listed: add `registries: [registry.example.org]`")
		case u.name != strict && !slices.ContainsFunc(optional, func(o policy.Rule) bool { return o.Name == u.name }):
			r.reject(u.line, u.name, "unknown rule %q: must be one of %s", truncate(u.name), optionalRuleNames())
		}
		u.class = class
		chosen[u.name] = u
	}
	for _, rule := range optional {
		u, named := chosen[rule.Name]
		if all, ok := chosen[strict]; !named && ok {
			u, named = all, true
		}
		if !named && rule.Name == policy.Registries { // listing registries enables the rule
			u, named = r.firstRegistry, true
		}
		if named {
			rule.Effect, rule.File, rule.Line = u.class, u.file, u.line
			r.rules = append(r.rules, rule)
		}
	}
}

func optionalRuleNames() string {
	names := []string{strict}
	for _, rule := range policy.Stricter([]string{"x"}) {
		names = append(names, rule.Name)
	}
	return strings.Join(names, ", ")
}

// addExceptions validates and adds the exceptions. It runs after all files are parsed, because an
// exception may refer to a rule in another file.
func (r *parser) addExceptions() {
	for _, e := range r.exceptions {
		r.file = e.file
		known := slices.ContainsFunc(r.rules, func(rule policy.Rule) bool { return rule.Name == e.Rule.text })
		until, err := time.Parse(time.DateOnly, e.Until.text)
		switch {
		case e.Rule.text == "" || e.Stack.text == "" || e.Owner.text == "" || e.Until.text == "":
			r.reject(e.line, e.Rule.text, "an exception needs rule, stack, owner and until")
		case !known && slices.ContainsFunc(policy.Builtin(), func(rule policy.Rule) bool { return rule.Name == e.Rule.text }):
			r.reject(e.line, e.Rule.text, "rule %s is built in and cannot have exceptions: an admin can grant it with `gitswarm policy grant`", e.Rule.text)
		case !known:
			r.reject(e.line, e.Rule.text, "unknown rule %q: correct the name, or remove the exception", truncate(e.Rule.text))
		case err != nil:
			r.reject(e.Until.line, e.Rule.text, "invalid date %q: until must have the form 2027-03-31", truncate(e.Until.text))
		}
		r.set.Exceptions = append(r.set.Exceptions, policy.Exception{
			Rule: e.Rule.text, Stack: swarm.StackName(e.Stack.text), Service: e.Service.text, Value: e.Value.text, Owner: e.Owner.text, Until: until.AddDate(0, 0, 1),
		})
	}
}

// checkLimits rejects a set with too many rules, exceptions or examples.
func (r *parser) checkLimits() {
	for _, c := range []struct {
		kind     string
		n, limit int
	}{{"rules", len(r.rules), maxRules}, {"exceptions", len(r.exceptions), maxExceptions}, {"examples", len(r.set.Examples), maxExamples}} {
		if c.n > c.limit {
			r.reject(1, "", "too many %[2]s (%[1]d, the limit is %[3]d)", c.n, c.kind, c.limit)
		}
	}
}

// addCompileErrors reports each compile error in err at the line of the rule's expression.
func (r *parser) addCompileErrors(err error) {
	if err == nil {
		return
	}
	all := []error{err}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		all = joined.Unwrap()
	}
	for _, e := range all {
		compileErr, ok := errors.AsType[*policy.WrongRule](e)
		if !ok {
			r.reject(1, "", "%v", e)
			continue
		}
		r.file = compileErr.Rule.File
		r.reject(max(r.whenLines[compileErr.Rule.Name], compileErr.Rule.Line)+compileErr.Line-1, compileErr.Rule.Name, "when: %s", compileErr.Text)
	}
}

func (r *parser) reject(line int, rule, format string, args ...any) {
	if len(r.findings) < maxFindings {
		r.findings = append(r.findings, swarm.Finding{Rule: rule, Class: swarm.Refused, File: r.file, Line: max(line, 1), Text: fmt.Sprintf(format, args...)})
	}
}

// truncate shortens user input for use in a message.
func truncate(text string) string {
	if runes := []rune(text); len(runes) > 80 {
		return string(runes[:79]) + "…"
	}
	return text
}
