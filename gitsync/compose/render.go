package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/compose/keys"
	"github.com/gitswarm/gitswarm/internal/develop"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// rendered is what the child makes of a project. With a refused finding there
// is no stack.
type rendered struct {
	Stack    swarm.Stack       `cbor:"1,keyasint,omitempty"`
	Findings []swarm.Finding   `cbor:"2,keyasint,omitempty"`
	Inline   map[string][]byte `cbor:"3,keyasint,omitempty"` // contents that the compose file holds itself, by key
	Paths    map[string]string `cbor:"4,keyasint,omitempty"` // the file of the tree of all others, by key
	Secrets  []string          `cbor:"5,keyasint,omitempty"` // values of encrypted env files; the parent redacts Findings
	Locked   []string          `cbor:"6,keyasint,omitempty"` // see Loaded
	Files    []string          `cbor:"7,keyasint,omitempty"` // see Loaded

	SecretUses []secretUse `cbor:"200,keyasint,omitempty"`
	Secrecy    secrecy     `cbor:"255,keyasint,omitempty"`

	Outline develop.Outline `cbor:"260,keyasint,omitzero"`
	Hidden  hiddenVariables `cbor:"261,keyasint,omitzero"`
}

func (r rendered) refused() bool {
	return slices.ContainsFunc(r.Findings, func(f swarm.Finding) bool { return f.Class == swarm.Refused })
}

// render loads one project by the rules of the table. Scratch is a folder that
// is empty and its own. An error means that the tree could not be read; all
// else is a finding.
func render(ctx context.Context, table *keys.Known, from source, project Project, scratch string) (result rendered, err error) {
	l := newLoading(table, from, project)
	defer func() {
		if r := recover(); r != nil {
			l.refuse(l.first(), "", "", "cannot be loaded: %v; please report this file", r)
			result, err = l.end(rendered{}, nil)
		}
	}()

	stack, err := l.stack(ctx, scratch)
	if _, ok := errors.AsType[fatal](err); ok {
		return rendered{}, err
	}
	if stack.Stack.Name == "" && l.hidden.any() {
		l.refuseMissingFiles()
	}
	return l.end(stack, err)
}

func newLoading(table *keys.Known, from source, project Project) *loading {
	return &loading{
		project: project, from: from, texts: map[string][]byte{}, seen: map[string]bool{},
		classes: &classification{rules: table, places: map[string]place{}},
		secrecy: secrecy{Extends: map[string]bool{}, referenced: map[string]bool{}},
	}
}

// stack does the work; what is wrong with the project is in l.problems.
func (l *loading) stack(ctx context.Context, scratch string) (rendered, error) {
	l.project.Dir = strings.TrimPrefix(path.Clean("/"+l.project.Dir), "/")
	if err := l.discover(); err != nil {
		return rendered{}, err
	}
	if err := l.declareGenerated(); err != nil {
		return rendered{}, err
	}
	env, err := l.environment(l.project)
	if err != nil {
		return rendered{}, l.refuseError(place{file: inside(l.project.Dir, ".env")}, "", "", err)
	}
	if err := l.openAll(env); err != nil {
		return rendered{}, err
	}
	l.warnOfOverride()
	l.traceVariables()
	if l.traceSecrets(env); len(l.secrecy.exposures) > 0 {
		return rendered{}, nil
	}
	l.dropResetFindings()
	l.dropExtendedBuildFindings()
	l.externalNames()
	for _, doc := range l.docs {
		l.variables(doc)
	}
	l.profiles(env)
	l.name(env)
	l.foreignVariables(env)
	l.bounds()
	stops := l.stops()
	known := len(l.problems)
	l.checkDroppedValues()
	l.problems = append(l.problems[:known], l.withoutReset(l.problems[known:])...)
	if stops {
		return rendered{}, nil
	}

	loaded, err := l.compose(ctx, scratch, env)
	if err != nil {
		if f := (&errorLocator{loading: l, scratch: scratch, env: env, budget: maxTrialBytes}); !f.find(ctx) {
			l.refuseComposeError(l.plain(scratch, err))
		}
		return rendered{}, nil
	}
	c := conversion{loading: l, loaded: loaded}
	return c.stack()
}

// stops reports whether what was found so far makes loading pointless.
func (l *loading) stops() bool {
	return len(l.problems) > 0 && slices.ContainsFunc(l.problems, func(f swarm.Finding) bool { return f.Class == swarm.Refused }) ||
		slices.ContainsFunc(l.classes.findings, func(f finding) bool { return f.unknown })
}

// end adds the findings to the result. Those of files that are only extended
// do not count: what a service takes from them is looked at when it is merged.
func (l *loading) end(result rendered, err error) (rendered, error) {
	if err != nil {
		return rendered{}, err
	}
	for _, f := range l.classes.findings {
		if !f.library || f.Class != swarm.Refused || f.unknown {
			l.problems = append(l.problems, f.Finding)
		}
	}
	slices.Sort(l.secrets)
	l.secrets = slices.Compact(l.secrets)
	result.Secrets, result.SecretUses, result.Files = l.secrets, l.secretUses(), l.mergedFiles()
	result.Outline = l.outline
	l.problems = append(l.problems, result.Findings...)
	l.hideStored(&result)
	slices.SortStableFunc(l.problems, func(a, b swarm.Finding) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Rule, b.Rule), cmp.Compare(a.Text, b.Text))
	})
	if !l.mergeDotEnvProblems() {
		l.mergeOptionalProblems()
	}
	result.Findings = slices.Compact(l.problems)
	if result.refused() {
		return rendered{Findings: result.Findings, Secrets: result.Secrets, SecretUses: result.SecretUses, Hidden: l.hidden}, nil
	}
	return result, nil
}

// first is where a finding about the whole project stands.
func (l *loading) first() place {
	if len(l.project.Files) > 0 {
		return place{l.project.Files[0], 1}
	}
	return place{file: cmp.Or(l.project.Dir, ".")}
}

// warn notes what is not honoured, and does no harm.
func (l *loading) warn(at place, rule, service, format string, args ...any) {
	l.problems = append(l.problems, swarm.Finding{
		Rule: rule, Class: swarm.Warned, Service: service, File: at.file, Line: at.line, Text: fmt.Sprintf(format, args...),
	})
}

// discover finds the project's files, unless it names them.
func (l *loading) discover() error {
	if len(l.project.Files) > 0 {
		for i, name := range l.project.Files {
			l.project.Files[i] = strings.TrimPrefix(path.Clean("/"+name), "/")
		}
		return nil
	}
	entries, err := l.from.List(l.project.Dir)
	if err != nil {
		if _, ok := errors.AsType[*files.Refusal](err); !ok {
			return fatal{err}
		}
		return l.refuseError(l.first(), "", "", err)
	}
	files, problem := Discover(entries)
	if problem != "" {
		l.refuse(l.first(), "", "", "%s", problem)
		return nil
	}
	for _, name := range files {
		l.project.Files = append(l.project.Files, path.Join(l.project.Dir, name))
	}
	return nil
}

// Discover picks the compose file of a folder, and the file that overrides
// it. If there is none, or more than one that could be meant, problem says so.
func Discover(entries []Entry) (files []string, problem string) {
	pick := func(names []string) []string {
		var found []string
		for _, name := range names {
			if slices.ContainsFunc(entries, func(e Entry) bool { return e.Name == name && e.Kind != KindFolder }) {
				found = append(found, name)
			}
		}
		return found
	}
	main, override := pick(mainFiles()), pick(overrideFiles())
	switch {
	case len(main) == 0:
		return nil, "the directory has no compose.yaml"
	case len(main) > 1:
		return nil, fmt.Sprintf("the directory has both %s and %s; remove one, or list the files in gitswarm.yaml", main[0], main[1])
	case len(override) > 1:
		return nil, fmt.Sprintf("the directory has both %s and %s; remove one, or list the files in gitswarm.yaml", override[0], override[1])
	}
	return append(main, override...), ""
}

func mainFiles() []string {
	return []string{"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"}
}

func overrideFiles() []string {
	return []string{"compose.override.yaml", "compose.override.yml", "docker-compose.override.yaml", "docker-compose.override.yml"}
}

// name decides how the stack is called: as the project says, else as its last
// file says, else as its folder.
func (l *loading) name(env map[string]string) {
	at := l.first()
	if l.project.Name == "" {
		for _, doc := range l.docs {
			node := under(doc.top, "name")
			if node == nil || !slices.Contains(l.project.Files, doc.name) {
				continue
			}
			if text := doc.text(node); text != "" {
				l.project.Name, at = text, place{doc.name, node.Line}
			}
		}
	}
	if l.project.Name == "" {
		l.project.Name = loader.NormalizeProjectName(path.Base("/" + l.project.Dir))
	}
	if l.project.Name == "" || loader.NormalizeProjectName(l.project.Name) != l.project.Name {
		l.refuse(at, "name", "", "invalid stack name %q; use a-z, 0-9, - and _, starting with a letter or digit", l.project.Name)
	}
	env["COMPOSE_PROJECT_NAME"] = l.project.Name
}

var (
	composePath    = lazyregexp.New(`\b(services|networks|volumes|configs|secrets)(\.[\w\-]+|\[\d+\])+`)
	composeService = lazyregexp.New(`(?:service|cycle detected:) "?([\w.\-]+)"?`)
)

// refuseComposeError finds the place that compose-go's error speaks of, which is one of the
// project as a whole.
func (l *loading) refuseComposeError(text string) {
	rule, service := composePath.FindString(text), ""
	if match := composeService.FindStringSubmatch(text); match != nil {
		service = match[1]
		if rule == "" {
			rule = "services." + service
		}
	}
	at := l.first()
	if found := l.classes.at(rule); rule != "" && found.line > 0 {
		at = found
	}
	if rule == "" {
		at = mentions(l.docs, text, at)
	}
	l.refuse(at, rule, service, "%s", withoutRule(text, rule))
}

// refuseFault refuses a key for what compose-go says of it, or what is below it.
func (l *loading) refuseFault(at place, rule, service string, p pair, text string) {
	if found := mistyped(mapping(p.key, p.value), ""); text == errMistyped.Error() && found != nil {
		l.refuse(place{at.file, found.value.Line}, rule, service, "YAML parses %s as %s, but a string is required; put it in quotes", found.value.Value, typedNames[found.value.Tag])
		return
	}
	inner := composePath.FindString(text)
	text = withoutRule(text, inner)
	if strings.HasPrefix(inner, rule) {
		rule = inner
		if found := l.classes.at(rule); found.file == at.file && found.line > at.line {
			at = found
		}
	}
	l.refuse(at, rule, service, "%s", text)
}

// withoutRule leaves out of a text what it is about, which stands before it.
func withoutRule(text, rule string) string {
	if rest := strings.TrimLeft(strings.TrimPrefix(text, rule), ": "); rest != "" {
		return rest
	}
	return text
}

// plain is an error of compose-go in words for people.
func (l *loading) plain(scratch string, err error) string {
	text := strings.ReplaceAll(err.Error(), scratch+string(filepath.Separator), "")
	for _, doc := range l.docs {
		text = strings.TrimPrefix(text, "validating "+doc.name+": ")
	}
	return inPlainWords(text)
}

// mentions finds the first value that an error's last words are about, for
// compose-go does not always say where it was.
func mentions(docs []*document, text string, otherwise place) place {
	words := text[strings.LastIndex(text, ": ")+1:]
	if words = strings.ToLower(strings.Trim(words, ` "'`)); words == "" {
		return otherwise
	}
	for _, doc := range docs {
		for _, node := range scalars(nil, doc.top) {
			if strings.Contains(strings.ToLower(doc.text(node)), words) {
				return place{doc.name, node.Line}
			}
		}
	}
	return otherwise
}

// materialise writes the compose and env files to the scratch folder, for
// compose-go opens what include and extends name by itself.
func materialise(texts map[string][]byte, scratch string) error {
	for name, data := range texts {
		target := filepath.Join(scratch, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
			return fatal{fmt.Errorf("create directory for %s: %w", name, err)}
		}
		if err := os.WriteFile(target, data, 0o600); err != nil {
			return fatal{fmt.Errorf("write %s: %w", name, err)}
		}
	}
	return nil
}
