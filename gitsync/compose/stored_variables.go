package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/generate"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// Variables that are stored in the cluster mix passwords with ports, tags and domains, so searching
// output for their values would garble it. They are tracked by name instead. In a secret key, such
// as environment, every value is hidden. In a public key, such as ports, a value is either allowed
// and then visible, or refused before anything parses it.

// A StoredVariable is a variable that the cluster stores for a stack.
type StoredVariable struct {
	Value  string `cbor:"1,keyasint,omitempty"`
	Public bool   `cbor:"2,keyasint,omitempty"` // it may be used in public keys
}

// A storedUse is a place where a stored variable is used.
type storedUse struct {
	Name    string `cbor:"1,keyasint,omitempty"`
	Service string `cbor:"2,keyasint,omitempty"`
	Content string `cbor:"3,keyasint,omitempty"` // see fragment

	at             place
	rule           string
	public, unused bool
}

// secrecy records where secret values have flowed.
type secrecy struct {
	Uses    []storedUse     `cbor:"1,keyasint,omitempty"` // the parent gets only those in secret keys
	Env     []secretEnv     `cbor:"2,keyasint,omitempty"`
	Extends map[string]bool `cbor:"3,keyasint,omitempty"` // services that may inherit from any other

	Readable  swarm.VariableUse      `cbor:"4,keyasint,omitempty"`
	Generated []generate.Declaration `cbor:"5,keyasint,omitempty"`

	lookedUp   []string        // variables that env files refer to
	passesAll  bool            // a service has `env_file: .env`
	referenced map[string]bool // stored variables that env files may have copied into others
	exposures  []swarm.Finding // refused uses in public keys
}

// storedValues returns the stored variables that Project.Variables does not override.
func (l *loading) storedValues() map[string]string {
	values := map[string]string{}
	for name, stored := range l.project.Stored {
		if _, overridden := l.project.Variables[name]; !overridden {
			values[name] = stored.Value
		}
	}
	return values
}

// storedIn returns the stored variables that a variable's value comes from.
func (l *loading) storedIn(name, value string) (names []string) {
	if stored, ok := l.project.Stored[name]; ok && stored.Value == value {
		return []string{name}
	}
	if tree := l.project.WorkTree; tree != nil && value != "" && tree.DotEnv[name] == value { // the shell overrides it
		return []string{name}
	}
	for other := range l.secrecy.referenced {
		if strings.Contains(value, l.project.Stored[other].Value) {
			names = append(names, other)
		}
	}
	return names
}

// noteReference records a value that an env file has read, and reports whether it is a stored one.
func (l *loading) noteReference(name, value string) (found bool) {
	l.secrecy.lookedUp = append(l.secrecy.lookedUp, name)
	for other, stored := range l.project.Stored {
		// An env_file can also read the service's environment, which may contain stored values.
		copied := l.secrecy.referenced[other] || slices.ContainsFunc(l.secrecy.Env, func(e secretEnv) bool { return e.Name == name })
		if stored.Value != "" && (other == name || copied) && strings.Contains(value, stored.Value) {
			l.secrecy.referenced[other], found = true, true
		}
	}
	return found
}

// traceSecrets records where the Compose files use stored and encrypted values.
func (l *loading) traceSecrets(env map[string]string) {
	for _, doc := range l.docs {
		for _, service := range pairs(under(doc.top, "services")) {
			if under(service.value, "extends") != nil {
				l.secrecy.Extends[service.key.Value] = true
			}
		}
		if len(l.project.Stored)+len(l.secrets) == 0 && !wasEncrypted(l.from, doc.name) {
			continue
		}
		walkKeys(doc.top, keyPath{}, func(at keyPath, node *yaml.Node) {
			for _, part := range doc.fragments(at, node) {
				use := storedUse{
					Service: at.service(), Content: part.content, at: place{doc.name, node.Line}, rule: at.rule,
					public: part.public, unused: part.unused,
				}
				l.noteEnv(use, part, l.noteUses(use, doc.lookups(part)))
			}
		})
	}
	for name, value := range env {
		if name == "COMPOSE_PROJECT_NAME" {
			value = l.called
		}
		if strings.HasPrefix(name, "COMPOSE_") { // the loader interprets these, and messages quote them
			l.noteUses(storedUse{at: l.setAt(name), rule: name, public: true}, map[string]string{name: value})
		}
	}
	for name := range l.project.Stored {
		if _, overridden := l.project.Variables[name]; overridden {
			l.warn(l.first(), "", "", "the stored variable %s has no effect, because gitswarm.yaml or the preview also sets it; remove one of them", name)
		}
	}
}

// noteUses records that a key gets the given variables, and refuses those that must not become
// public. It reports whether any of them is stored or encrypted.
func (l *loading) noteUses(use storedUse, variables map[string]string) (secret bool) {
	for name, value := range variables {
		secret = secret || containsAny(value, l.secrets)
		for _, use.Name = range l.storedIn(name, value) {
			secret, l.secrecy.Uses = true, append(l.secrecy.Uses, use)
			if use.public && !l.project.Stored[use.Name].Public {
				l.secrecy.exposures = append(l.secrecy.exposures, swarm.Finding{
					Rule: use.rule, Class: swarm.Refused, Service: use.Service, File: use.at.file, Line: use.at.line,
					Text: l.exposureText(use.Name),
				})
			}
		}
	}
	return secret
}

func (l *loading) exposureText(name string) string {
	const remedy = "pass secrets in environment, secrets or build.secrets"
	if l.isGenerated(name) {
		return fmt.Sprintf("this key would reveal the generated variable %s; %s", name, remedy)
	}
	return fmt.Sprintf("this key would reveal the stored variable %s; %s, or if it is not secret, run `gitswarm var expose %s %[1]s`", name, remedy, l.envTarget())
}

func containsAny(text string, values []string) bool {
	return slices.ContainsFunc(values, func(value string) bool { return value != "" && strings.Contains(text, value) })
}

// envTarget returns the arguments that select the project's variables in a `gitswarm var` command.
func (l *loading) envTarget() string {
	if preview := l.project.Variables["GITSWARM_PREVIEW"]; preview != "" {
		return "--preview " + strings.TrimPrefix(l.project.Name, preview+"-")
	}
	return cmp.Or(l.project.Name, "STACK")
}

// importCommand returns the quoted command that stores a file's variables in the cluster.
func (l *loading) importCommand(file string) string {
	if l.project.Variables["GITSWARM_PREVIEW"] != "" {
		file += ".preview" // never suggest production's values
	}
	return "`gitswarm var import " + l.envTarget() + " " + file + "`"
}

// unsetRemedy says how to provide a variable that is not set.
func (l *loading) unsetRemedy(name string) string {
	if name == "GITSWARM_PREVIEW" || strings.HasPrefix(name, "GITSWARM_PREVIEW_") {
		if l.project.PreviewOverrides == nil {
			return "only previews have it, so move this setting to a file that previews.overrides lists"
		}
		return "previews have URL and HOST variables only for services with a domain, so check the service's name and its route"
	}
	file := inside(l.project.Dir, ".env")
	if l.project.WorkTree != nil {
		return "set it in " + file + ", or export it and run " + upWithVariables(name)
	}
	return fmt.Sprintf("if its value is not in git, store it with %s; otherwise set it in %s or under this stack's variables: in gitswarm.yaml",
		l.importCommand(file), file)
}

// upWithVariables returns the quoted command that passes variables of the shell to `up`. It names them,
// because sudo-rs ignores -E.
func upWithVariables(names ...string) string {
	return "`sudo --preserve-env=" + strings.Join(names, ",") + " gitswarm up`"
}

// checkMountPasswords treats mount options as public if a password remains among them. Only SMB
// mounts keep theirs secret.
func (l *loading) checkMountPasswords(stack swarm.Stack) {
	showsPassword := func(m swarm.Mount) bool {
		return slices.ContainsFunc(m.Options, func(option string) bool { return strings.HasPrefix(option, "pass") })
	}
	if !slices.ContainsFunc(stack.Services, func(s swarm.Service) bool { return slices.ContainsFunc(s.Task.Mounts, showsPassword) }) {
		return
	}
	for _, use := range l.secrecy.Uses {
		if use.public = strings.HasPrefix(use.rule, "volumes."); use.public {
			l.noteUses(use, map[string]string{use.Name: l.project.Stored[use.Name].Value})
		}
	}
}

// hideStored removes stored values from the findings, and tells the parent what to keep secret.
func (l *loading) hideStored(result *rendered) {
	l.checkMountPasswords(result.Stack)
	if len(l.secrecy.exposures) > 0 { // other findings may quote the exposed values
		result.Findings, l.problems = nil, l.secrecy.exposures
		return
	}
	result.Secrecy = secrecy{Env: l.secrecy.Env, Extends: l.secrecy.Extends, Generated: l.neededGenerated(result.Stack)}
	if len(result.Stack.Services) > 0 {
		result.Secrecy.Readable = l.variableUse()
	}
	if len(l.project.Stored)+len(l.dotEnvValues()) == 0 {
		return
	}
	for _, use := range l.secrecy.Uses {
		if use.public {
			result.Stack.Exposed = append(result.Stack.Exposed, use.Name)
		} else if !use.unused {
			result.Secrecy.Uses = append(result.Secrecy.Uses, use)
		}
	}
	result.Stack.Exposed = sorted(result.Stack.Exposed)

	public := l.publicText(result.Stack.Exposed)
	for _, name := range slices.Sorted(maps.Keys(l.project.Stored)) {
		value := l.project.Stored[name].Value
		if envfile.Trivial(name, value) || len(value) < minSecret || strings.Contains(public, strings.ToLower(value)) {
			continue
		}
		if distinctive(name, value) {
			result.Secrets = append(result.Secrets, value)
		}
		l.redactNearUses(name, valueRedactor(value, public), result)
	}
}

// publicText returns, in lower case, what the readers of a message know anyway. Redacting it, as
// with POSTGRES_USER=postgres, would both garble messages and give the value away.
func (l *loading) publicText(exposed []string) string {
	texts := []string{l.project.Name}
	for _, doc := range l.docs {
		texts = append(texts, doc.name, string(l.texts[doc.name]))
	}
	for _, name := range exposed {
		texts = append(texts, l.project.Stored[name].Value)
	}
	return strings.ToLower(strings.Join(texts, "\n"))
}

// distinctive reports whether a value can be redacted from any message. An ordinary word, as in
// LOG_LEVEL=error, cannot.
func distinctive(name, value string) bool {
	const longWord = 14
	return envfile.Sensitive(name, value) || len(value) >= longWord ||
		len(value) >= 2*minSecret && strings.ContainsFunc(value, func(r rune) bool { return !unicode.IsLower(r) })
}

func valueRedactor(value, public string) *redactor {
	quoted := strconv.Quote(value)
	r := &redactor{values: []string{value, quoted[1 : len(quoted)-1]}, fragments: map[string]bool{}}
	r.addFragments(value)
	maps.DeleteFunc(r.fragments, func(fragment string, _ bool) bool { return strings.Contains(public, fragment) })
	return r
}

// redactNearUses redacts a variable, and each of its words, in messages about the keys that use it.
func (l *loading) redactNearUses(name string, r *redactor, result *rendered) {
	uses := slices.DeleteFunc(slices.Clone(l.secrecy.Uses), func(use storedUse) bool { return use.Name != name })
	for i := range l.problems {
		f := &l.problems[i]
		near := func(use storedUse) bool {
			about, key := keyPrefix(f.Rule), keyPrefix(use.rule)
			return use.at == place{f.File, f.Line} || strings.HasPrefix(key, about) || strings.HasPrefix(about, key) ||
				f.Class == swarm.Refused && f.Code == 0 // errors in merged files have no reliable position
		}
		if f.Class != swarm.Honoured && slices.ContainsFunc(uses, near) {
			f.Text = r.text(f.Text)
		}
	}
	for _, service := range result.Stack.Services {
		for i := range service.Routes {
			if len(uses) > 0 {
				service.Routes[i].Closed = r.text(service.Routes[i].Closed)
			}
		}
	}
}
