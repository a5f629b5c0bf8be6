// Package credentials keeps the passwords of an imported repository out of git. It replaces them with
// references to variables, or has git ignore their files. It does not write to disk or encrypt anything.
package credentials

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/migrate/translate"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
)

// dotEnv is the file in a stack's directory that holds its credentials. Git ignores it. The loader
// reads it in place of the stored variables, so the stack validates without a cluster.
const dotEnv = ".env"

var (
	// variableRef matches $$ and the references to variables. Group 1 is $$, and group 2 a default.
	variableRef = regexp.MustCompile(`(\$\$)|\$[A-Za-z_]\w*|\$\{\w+(?::?[-+]([^${}]*)|:?\?[^${}]*)?\}`)
	// assignment matches a variable of an env file. The groups are its name and its value with quotes.
	assignment = regexp.MustCompile(`(?m)^[ \t]*(?:export[ \t]+)?([\pL\pN_.\[\]-]+)[ \t]*[=:][ \t]*` +
		`(?:("(?:\\(?s:.)|[^"\\])*"|'(?:\\(?s:.)|[^'\\])*')|(.*?)[ \t]*(?: #.*)?$)`)
	// commentedOut matches a variable in a comment. The groups are the text before its value, its name and its value.
	commentedOut = regexp.MustCompile(`(?m)^([ \t]*#[-# \t"']*(?:export )?([A-Z][A-Z0-9_]*)[ \t]*[=:][ \t]*)(.+)$`)
	// commentedURL matches a URL's password in a comment. The group is the text before it.
	commentedURL = regexp.MustCompile(`(?m)((?:^|[ \t])#.*?://[^/@\s]*):[^@\s$]+@`)

	notInName     = regexp.MustCompile(`[^A-Z0-9_]`)
	gitignoreMeta = regexp.MustCompile(`[\\*?\[ ]`)
	envEscaper    = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)
)

// Remove rewrites a repository so that git stages none of its credentials, and adds the steps that give
// them to the cluster.
func Remove(repository *translate.Repository) error {
	var steps []translate.Step
	for _, stack := range repository.Stacks {
		dir := translate.StackDir(stack) + "/"
		files := map[string]translate.File{}
		repository.Files = slices.DeleteFunc(repository.Files, func(file translate.File) bool {
			name, inStack := strings.CutPrefix(file.Path, dir)
			if inStack {
				files[name] = file
			}
			return inStack
		})
		p, err := load(files)
		if err == nil {
			err = p.rewrite()
		}
		if err != nil {
			return fmt.Errorf("remove the passwords of stack %s: %w", stack, err)
		}
		steps = append(steps, p.ignore(stack)...)
		for name, file := range files {
			file.Path = dir + name
			repository.Files = append(repository.Files, file)
		}
	}
	slices.SortFunc(repository.Files, func(a, b translate.File) int { return strings.Compare(a.Path, b.Path) })
	slices.SortStableFunc(steps, func(a, b translate.Step) int { return strings.Compare(a.Reason, b.Reason) })
	repository.Steps = append(repository.Steps, steps...)
	return nil
}

// Searchable reports whether Remove can parse the Compose files of a project.
func Searchable(project []translate.File) bool {
	files := map[string]translate.File{}
	for _, file := range project {
		files[file.Path] = file
	}
	_, err := load(files)
	return err == nil
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// isCredential reports whether text, which is in Compose's interpolation syntax, spells out a
// credential. A reference to a variable does not, but its default can.
func isCredential(name, text string) bool {
	for before := ""; text != before; { // references can be nested
		before, text = text, variableRef.ReplaceAllStringFunc(text, func(ref string) string {
			match := variableRef.FindStringSubmatch(ref)
			return strings.Repeat("_", len(match[1])) + match[2]
		})
	}
	return envfile.Sensitive(name, text)
}

// move assigns text to a variable and returns a reference to it. The variable is named key if
// possible, and otherwise also after its owner, which is a service or a file.
func (p *project) move(owner, key, text string) string {
	for i := 0; ; i++ {
		name := key
		if i > 0 {
			name = owner + "_" + key
		}
		if i > 1 {
			name += fmt.Sprint("_", i)
		}
		name = notInName.ReplaceAllString(strings.ToUpper(name), "_")
		if name == "" || name[0] <= '9' || strings.HasPrefix(name, "COMPOSE_") { // the loader interprets COMPOSE_*
			name = "VAR_" + name
		}
		if old, taken := p.moved[name]; taken && old == text || !taken && !bytes.Contains(p.reserved, []byte(name)) {
			p.moved[name] = text
			return "${" + name + "}"
		}
	}
}

// moveFromEnvFile returns an env file with references in place of its credentials.
func (p *project) moveFromEnvFile(name string, data []byte) ([]byte, error) {
	var out []byte
	done := 0
	for _, v := range credentialsIn(data) {
		values, err := envfile.ParseWith(name, data[:v.end], p.variables, nil)
		if err != nil {
			return nil, err
		}
		ref := "${" + v.name + "}"
		if value, set := p.variables[v.name]; !set || value != values[v.name] || notInName.MatchString(v.name) {
			owner := strings.Trim(strings.TrimSuffix(name, ".env"), "./")
			ref = p.move(owner, v.name, strings.ReplaceAll(values[v.name], "$", "$$"))
		}
		out, done = append(append(out, data[done:v.start]...), ref...), v.end
	}
	return redactComments(append(out, data[done:]...)), nil
}

// An envValue locates the value of a variable in an env file.
type envValue struct {
	name       string
	start, end int
}

// credentialsIn returns the variables of an env file that spell out a credential.
func credentialsIn(data []byte) (found []envValue) {
	for _, m := range assignment.FindAllSubmatchIndex(data, -1) {
		v := envValue{string(data[m[2]:m[3]]), max(m[4], m[6]), max(m[5], m[7])}
		text := string(data[v.start:v.end])
		if strings.HasPrefix(text, "'") {
			text = strings.ReplaceAll(text, "$", "$$")
		}
		if isCredential(v.name, strings.Trim(strings.ReplaceAll(text, `\$`, "$$"), `"'`)) {
			found = append(found, v)
		}
	}
	return found
}

// redactComments removes the values of credentials that are commented out.
func redactComments(data []byte) []byte {
	data = commentedURL.ReplaceAll(data, []byte("$1@"))
	return commentedOut.ReplaceAllFunc(data, func(line []byte) []byte {
		if m := commentedOut.FindSubmatch(line); isCredential(string(m[2]), strings.Trim(string(m[3]), "\"' \r")) {
			return slices.Clip(bytes.TrimRight(m[1], " \t"))
		}
		return line
	})
}

// holdsCredentials reports whether a file has a URL with a password or a private key, or is an env file
// with a credential.
func holdsCredentials(data []byte, isEnv bool) bool {
	return isCredential("", string(data)) ||
		isEnv && (len(credentialsIn(data)) > 0 || !bytes.Equal(data, redactComments(data)))
}

// ignore writes the moved credentials to dotEnv. It has git ignore that file and every other one that
// still holds credentials, and returns a step for each.
func (p *project) ignore(stack string) (steps []translate.Step) {
	add := func(name, line string) {
		data := p.files[name].Data
		if len(data) > 0 && !bytes.HasSuffix(data, []byte("\n")) {
			line = "\n" + line
		}
		p.setData(name, slices.Concat(data, []byte(line+"\n")))
	}
	for _, name := range sortedKeys(p.moved) {
		add(dotEnv, name+`="`+envEscaper.Replace(p.moved[name])+`"`)
	}
	for _, name := range sortedKeys(p.files) {
		isEnv := p.envFiles[name] || path.Ext(name) == ".env" || strings.HasPrefix(path.Base(name), ".env.")
		if !holdsCredentials(p.files[name].Data, isEnv) && (name != dotEnv || len(p.moved) == 0) {
			continue
		}
		add(".gitignore", "/"+gitignoreMeta.ReplaceAllString(name, `\$0`))
		quoted := translate.ShellQuote(path.Join(translate.StackDir(stack), name))
		step := translate.Step{
			Reason:  "files that git ignores because they appear to hold credentials; encrypt and add them",
			Command: "gitswarm secret encrypt " + quoted + " && git add -f " + quoted,
		}
		if name == dotEnv && !p.isMounted(name) {
			step.Reason = "passwords, which are in files that git ignores; store them in the cluster from this directory"
			step.Command = "gitswarm var import " + stack + " " + quoted
		}
		steps = append(steps, step)
	}
	return steps
}
