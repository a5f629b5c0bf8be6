package dbserver

import (
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// role is what a container of a database's image does.
type role int

const (
	roleClient  role = iota
	roleUnknown      // it runs a script, or its command is encrypted
	roleServer
)

// encrypted stands for the command of a spec that has a secret part; see secretspec.Redacted.
const encrypted = "(encrypted)"

// wrappers are programs and shell keywords that run their arguments, with the number of operands that come first.
var wrappers = map[string]int{
	"sh": 0, "bash": 0, "ash": 0, "dash": 0, "exec": 0, "env": 0, "nohup": 0, "numactl": 0, "tini": 0, "dumb-init": 0,
	"then": 0, "else": 0, "do": 0, "gosu": 1, "su-exec": 1, "su": 1, "timeout": 1,
}

// queries are arguments with which a server's program opens no data.
var queries = []string{"--version", "-V", "--help", "--sentinel", "status", "reload", "promote", "stop"}

// command is a container's entrypoint and command.
type command struct {
	line      string
	inherited bool // the entrypoint is the image's
}

func commandOf(spec *swarm.TaskSpec) command {
	entrypoint, args := spec.Entrypoint, spec.Command
	if once := spec.Once; once != nil {
		if once.Entrypoint != nil {
			entrypoint, args = once.Entrypoint, nil
		}
		if once.Command != nil {
			args = once.Command
		}
	}
	return command{line: strings.Join(slices.Concat(entrypoint, args), " "), inherited: len(entrypoint) == 0}
}

func (c command) role(p *product) role {
	if strings.Contains(c.line, encrypted) {
		return roleUnknown
	}
	words := wordsOf(c.line)
	// The entrypoints of database images pass options and configuration files on to the server.
	if c.inherited && (len(words) == 0 || words[0][0] == '-' || path.Ext(words[0]) == ".conf") {
		return roleWith(words)
	}
	result := roleClient
	separates := func(r rune) bool { return strings.ContainsRune(";&|\n", r) }
	for statement := range strings.FieldsFuncSeq(strings.ReplaceAll(c.line, "\\\n", " "), separates) {
		result = max(result, p.roleOf(wordsOf(statement)))
	}
	return result
}

// roleOf returns the role of a single shell statement.
func (p *product) roleOf(words []string) role {
	operands, script := 0, false
	for i, word := range words {
		name := path.Base(word)
		leading, wraps := wrappers[name]
		switch {
		case word[0] == '-' || strings.Contains(word, "="):
		case operands > 0:
			operands--
		case slices.Contains(p.programs, name):
			return roleWith(words[i+1:])
		case wraps:
			operands = leading
		case path.Ext(name) == ".sh" || strings.Contains(name, "entrypoint"):
			script = true
		default:
			return roleClient
		}
	}
	if script {
		return roleUnknown
	}
	return roleClient
}

// roleWith returns the role of a server's program with the given arguments.
func roleWith(args []string) role {
	if slices.ContainsFunc(args, func(arg string) bool { return slices.Contains(queries, arg) }) {
		return roleClient
	}
	return roleServer
}

// directory returns the absolute path that the command gives with one of the options, or "".
func (c command) directory(options []string) string {
	words := wordsOf(strings.ReplaceAll(strings.ReplaceAll(c.line, "=", " "), ";", " "))
	for i := 1; i < len(words); i++ {
		if slices.Contains(options, words[i-1]) && path.IsAbs(words[i]) {
			return words[i]
		}
	}
	return ""
}

// wordsOf ignores quotes, so that the script of `sh -c` is read like any other command.
func wordsOf(line string) []string {
	return strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t\r\n\"'", r) })
}
