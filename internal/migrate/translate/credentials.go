package translate

import (
	"bytes"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/envfile"
)

// DotEnv is the file in a stack's directory that holds its credentials. Git ignores it. The loader
// reads it in place of the stored variables, so the stack validates without a cluster.
const DotEnv = ".env"

var (
	// variableRef matches $$ and the references to variables. Group 1 is $$, and group 2 a default.
	variableRef = regexp.MustCompile(`(\$\$)|\$[A-Za-z_]\w*|\$\{\w+(?::?[-+]([^${}]*)|:?\?[^${}]*)?\}`)
	// assignment matches a variable of an env file. The groups are its name and its value with quotes.
	assignment = regexp.MustCompile(`(?m)^[ \t]*(?:export[ \t]+)?([\pL\pN_.\[\]-]+)[ \t]*[=:][ \t]*` +
		`(?:("(?:\\(?s:.)|[^"\\])*"|'(?:\\(?s:.)|[^'\\])*')|(.*?)[ \t]*(?: #.*)?$)`)
	// commentedOut matches a variable in a comment. The groups are the text before its value, its name and its value.
	commentedOut = regexp.MustCompile(`(?m)^([ \t]*#[-# \t"']*(?:export )?([A-Z][A-Z0-9_]*)[ \t]*[=:][ \t]*)(.+)$`)

	notInName     = regexp.MustCompile(`[^A-Z0-9_]`)
	gitignoreMeta = regexp.MustCompile(`[\\*?\[ ]`)
	envEscaper    = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)
)

// credentials collects the values that are moved out of a stack's files and into DotEnv.
type credentials struct {
	reserved []byte            // the original files; defining a name that they mention could change their meaning
	moved    map[string]string // by variable name, in Compose's interpolation syntax
}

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
func (c *credentials) move(owner, key, text string) string {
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
		if old, taken := c.moved[name]; taken && old == text || !taken && !bytes.Contains(c.reserved, []byte(name)) {
			c.moved[name] = text
			return "${" + name + "}"
		}
	}
}

// moveFromEnvFile returns an env file with references in place of its credentials. The file can refer
// to the variables in outer.
func (c *credentials) moveFromEnvFile(name string, data []byte, outer map[string]string) ([]byte, error) {
	var out []byte
	done := 0
	for _, v := range credentialsIn(data) {
		values, err := envfile.ParseWith(name, data[:v.end], outer, nil)
		if err != nil {
			return nil, err
		}
		ref := "${" + v.name + "}"
		if value, set := outer[v.name]; !set || value != values[v.name] || notInName.MatchString(v.name) {
			owner := strings.Trim(strings.TrimSuffix(name, ".env"), "./")
			ref = c.move(owner, v.name, strings.ReplaceAll(values[v.name], "$", "$$"))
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

// addFiles adds a stack's files to the repository, with the moved credentials in DotEnv. Git ignores
// that file, and every other one that still holds credentials. EnvFiles are env files, whatever their names.
func (t *translation) addFiles(s *stack, files map[string]File, c *credentials, envFiles map[string]bool) {
	add := func(name, line string) {
		file := files[name]
		if len(file.Data) > 0 && !bytes.HasSuffix(file.Data, []byte("\n")) {
			line = "\n" + line
		}
		file.Data = slices.Concat(file.Data, []byte(line+"\n"))
		files[name] = file
	}
	for _, name := range sortedKeys(c.moved) {
		add(DotEnv, name+`="`+envEscaper.Replace(c.moved[name])+`"`)
	}
	for _, name := range sortedKeys(files) {
		isEnv := envFiles[name] || path.Ext(name) == ".env" || strings.HasPrefix(path.Base(name), ".env.")
		if !holdsCredentials(files[name].Data, isEnv) && (name != DotEnv || len(c.moved) == 0) {
			continue
		}
		add(".gitignore", "/"+gitignoreMeta.ReplaceAllString(name, `\$0`))
		if quoted := shellQuote(path.Join(s.dir(), name)); name == DotEnv {
			t.step("passwords, which are in files that git ignores; store them in the cluster from this directory",
				"gitswarm var import "+s.name+" "+quoted)
		} else {
			t.step("other files that git ignores because they appear to hold credentials; encrypt and add them",
				"gitswarm secret encrypt "+quoted+" && git add -f "+quoted)
		}
	}
	for name, file := range files {
		file.Path = path.Join(s.dir(), name)
		t.to.Files = append(t.to.Files, file)
	}
}
