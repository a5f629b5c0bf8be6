package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/cli"
)

// TestCommandsInDocsAreValid parses, but does not run, every gitswarm command in the Markdown
// files. Commands in code blocks must be complete; inline commands may omit arguments.
func TestCommandsInDocsAreValid(t *testing.T) {
	found := 0
	for _, page := range findFiles(t, func(path string) bool { return strings.HasSuffix(path, ".md") }) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		block := false
		for number, line := range strings.Split(string(text), "\n") {
			var commands [][]string
			switch {
			case strings.HasPrefix(strings.TrimSpace(line), "```"):
				block = !block
			case !strings.Contains(line, "gitswarm"):
			case block:
				commands = shellCommands(line)
			default:
				commands = quotedCommands(line)
			}
			found += len(commands)
			checkCommands(t, fmt.Sprintf("%s:%d", page, number+1), commands, block)
		}
	}
	if found < 300 {
		t.Errorf("found %d commands, want at least 300", found)
	}
}

// TestCommandsInMessagesAreValid parses the commands suggested in errors, hints and help texts,
// because users copy them verbatim.
func TestCommandsInMessagesAreValid(t *testing.T) {
	found := 0
	program := findFiles(t, func(path string) bool {
		return strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") && !strings.Contains(path, "/test/") && !strings.Contains(path, "/testutil/")
	})
	for _, file := range program {
		files := token.NewFileSet()
		parsed, err := parser.ParseFile(files, file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(parsed, func(node ast.Node) bool {
			expression, ok := node.(ast.Expr)
			if !ok {
				return true
			}
			text, ok := stringValue(expression)
			if !strings.Contains(text, "gitswarm") {
				return !ok
			}
			for line := range strings.SplitSeq(text, "\n") {
				commands, complete := slices.Concat(quotedCommands(line), unquotedCommands(line)), false
				if strings.HasPrefix(line, "  gitswarm ") { // a line of a cobra Example
					commands, complete = shellCommands(line), true
				}
				found += len(commands)
				checkCommands(t, files.Position(node.Pos()).String(), commands, complete)
			}
			return !ok
		})
	}
	if found < 300 {
		t.Errorf("found %d commands, want at least 300", found)
	}
}

// findFiles returns the files in the repository that pass the given filter. It skips .git and
// testdata.
func findFiles(t *testing.T, wanted func(path string) bool) (files []string) {
	t.Helper()
	err := filepath.WalkDir(filepath.Join("..", ".."), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "testdata") {
			return fs.SkipDir
		}
		if err == nil && wanted(filepath.ToSlash(path)) {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// value replaces the parts of a message that are known only at run time, such as format verbs. "0"
// is valid for every flag type.
const value = "0"

// stringValue evaluates a string literal or a concatenation of strings. Parts that are known only
// at run time become "0".
func stringValue(expression ast.Expr) (text string, ok bool) {
	switch e := expression.(type) {
	case *ast.BasicLit:
		if e.Kind == token.STRING {
			text, _ = strconv.Unquote(e.Value)
			return verb.ReplaceAllString(text, value), true
		}
	case *ast.BinaryExpr:
		left, one := stringValue(e.X)
		right, other := stringValue(e.Y)
		if e.Op == token.ADD && (one || other) {
			return left + right, true
		}
	}
	return value, false
}

var (
	verb       = regexp.MustCompile(`%(\[\d+\])?[svdqw]`)
	backquoted = regexp.MustCompile("`([^`]+)`")
	optional   = regexp.MustCompile(`\[[^\[\]]*\]`)
	redirect   = regexp.MustCompile(`\s[0-9]?[<>]\s*\S+`)
	sequence   = regexp.MustCompile(`&&|\|\||[|;]`)
	word       = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\$\([^)]*\)|[^\s"'])+`)
	argument   = regexp.MustCompile(`^(0$|0/|[A-Z]|-|[a-z]+(://|=))`)
)

// shellCommands extracts the gitswarm commands from a shell line, dropping redirections, variable
// assignments and [optional] parts.
func shellCommands(line string) (commands [][]string) {
	line, _, _ = strings.Cut(line, " #")
	for optional.MatchString(line) {
		line = optional.ReplaceAllString(line, "")
	}
	for _, part := range sequence.Split(redirect.ReplaceAllString(line, ""), -1) {
		words := word.FindAllString(part, -1)
		for len(words) > 0 && (words[0] == "$" || strings.Contains(words[0], "=")) {
			words = words[1:]
		}
		if len(words) > 1 && words[0] == "gitswarm" {
			commands = append(commands, words[1:])
		}
	}
	return commands
}

// quotedCommands extracts the commands enclosed in backquotes.
func quotedCommands(sentence string) (commands [][]string) {
	for _, found := range backquoted.FindAllStringSubmatch(sentence, -1) {
		commands = append(commands, shellCommands(found[1])...)
	}
	return commands
}

// unquotedCommands extracts commands from prose such as "gitswarm node ls lists them". It ignores
// ordinary words, as in "gitswarm reads". A word that resembles a subcommand, as in "gitswarm
// volumes", counts as a command, so that typos are caught.
func unquotedCommands(sentence string) (commands [][]string) {
	for _, after := range strings.Split(backquoted.ReplaceAllString(sentence, ""), "gitswarm ")[1:] {
		at, command := tree(), []string(nil)
		for _, word := range strings.Fields(after) {
			name := strings.TrimRight(word, `,;:.)"`)
			if next, _, err := at.Find([]string{name}); err == nil && next != at {
				at = next
			} else if !continuesCommand(name, at, command) {
				break
			}
			command = append(command, name)
			if name != word {
				break
			}
		}
		if command != nil {
			commands = append(commands, command)
		}
	}
	return commands
}

// continuesCommand reports whether the next word of a sentence still belongs to the command that
// precedes it.
func continuesCommand(name string, at *cobra.Command, command []string) bool {
	if !at.Runnable() {
		at.SuggestionsMinimumDistance = 1
		return len(name) > 3 && name != "uses" && len(at.SuggestionsFor(name)) > 0 // a typo or an old command name
	}
	last := command[len(command)-1]
	return argument.MatchString(name) || len(last) == len("-o") && takesValue(at, last)
}

// takesValue reports whether word is a flag that consumes the next word as its value.
func takesValue(command *cobra.Command, word string) bool {
	name := strings.TrimLeft(word, "-")
	if name == word || name == "" || strings.Contains(word, "=") {
		return false
	}
	flag := command.Flag(name)
	if len(name) == 1 {
		flag = command.Flags().ShorthandLookup(name)
	}
	return flag != nil && flag.NoOptDefVal == ""
}

var tree = sync.OnceValue(commandTree) // shared, so no flag may be set in it

func commandTree() *cobra.Command {
	root := rootCommand(&cli.App{Stdout: io.Discard, Stderr: io.Discard})
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	return root
}

func checkCommands(t *testing.T, at string, commands [][]string, complete bool) {
	t.Helper()
	for _, args := range commands {
		if err := parse(args, complete); err != nil {
			t.Errorf("%s: invalid command `gitswarm %s`: %v", at, strings.Join(args, " "), err)
		}
	}
}

// parse validates the subcommand, flags and arguments in args as cobra would before running the
// command.
func parse(args []string, complete bool) error {
	if args[0] == "proxy" || args[0] == "router" || args[0] == "floating-ip" || args[0] == "COMMAND" { // daemon subprocesses, and the generic placeholder
		return nil
	}
	root := tree()
	if slices.ContainsFunc(args, func(word string) bool { return strings.HasPrefix(word, "-") }) {
		root = commandTree()
	}
	command, rest, err := root.Find(args)
	if err != nil {
		return err
	}
	if isAlias(command, rest) {
		return errors.New("this is a hidden alias; use the current name")
	}
	if !command.Runnable() && len(rest) > 0 && rest[0] != value && rest[0] != "--help" {
		return fmt.Errorf("%s has no command %s", command.CommandPath(), rest[0])
	}
	if !command.Runnable() {
		return nil
	}
	rest = slices.DeleteFunc(slices.Clone(rest), func(word string) bool { return word == "--"+value })
	if last := len(rest) - 1; !complete && last >= 0 && takesValue(command, rest[last]) {
		rest = append(rest, value)
	}
	if err := command.ParseFlags(rest); errors.Is(err, pflag.ErrHelp) {
		return nil
	} else if err != nil {
		return err
	}
	given := command.Flags().Args()
	if len(rest) == 0 { // pflag keeps the arguments of the previous call
		given = nil
	}
	if complete || len(given) > 0 {
		return errors.Join(command.ValidateArgs(given), command.ValidateRequiredFlags())
	}
	return nil
}

// isAlias reports whether a command line works only because an earlier release had it.
func isAlias(command *cobra.Command, args []string) bool {
	hasArguments := len(args) > 0 && args[0] != "--help"
	switch command.CommandPath() {
	case "gitswarm dial-stdio", "gitswarm machine show": // run over SSH, not by users
		return false
	case "gitswarm backup":
		return hasArguments
	case "gitswarm promote":
		return hasArguments && !slices.Contains(args, "--from")
	}
	return command.Hidden || command.HasParent() && isAlias(command.Parent(), nil)
}

// TestCommandsInExamplePipelinesAreValid parses, but does not run, the commands in the example CI
// pipelines.
func TestCommandsInExamplePipelinesAreValid(t *testing.T) {
	pipelines, err := filepath.Glob(filepath.Join("..", "..", "examples", "previews", "*.yaml"))
	if err != nil || len(pipelines) < 5 {
		t.Fatalf("pipelines: %v, %v", pipelines, err)
	}
	for _, file := range pipelines {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var pipeline map[string]any
		if err := yaml.Unmarshal(text, &pipeline); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		var verbs []string
		for line := range strings.SplitSeq(pipelineScripts(pipeline), "\n") {
			commands := shellCommands(line)
			checkCommands(t, file, commands, true)
			for _, command := range commands {
				verbs = append(verbs, strings.Join(command[:2], " "))
			}
		}
		slices.Sort(verbs)
		if got := strings.Join(verbs, ", "); !strings.HasPrefix(got, "plan $") || !strings.HasSuffix(got, ", preview apply, preview rm") {
			t.Errorf("%s runs %s, want plan, preview apply and preview rm", file, got)
		}
	}
}

// pipelineScripts concatenates the shell scripts of all pipeline steps. It recognizes the different
// YAML keys that CI systems use for scripts.
func pipelineScripts(part any) (lines string) {
	switch part := part.(type) {
	case map[string]any:
		for _, key := range []string{"run", "script", "commands"} {
			switch shell := part[key].(type) {
			case string:
				lines += shell + "\n"
			case []any:
				for _, line := range shell {
					lines += fmt.Sprintln(line)
				}
			}
		}
		for _, value := range part {
			lines += pipelineScripts(value)
		}
	case []any:
		for _, value := range part {
			lines += pipelineScripts(value)
		}
	}
	return lines
}
