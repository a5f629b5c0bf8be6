package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/root"
)

var update = flag.Bool("update", false, "regenerate golden files such as docs/reference/cli.md")

// TestTheManualHasEveryHelpText checks that the generated part of docs/reference/cli.md matches the
// --help output. Run with -update to regenerate it; the introduction above it is left unchanged.
func TestTheManualHasEveryHelpText(t *testing.T) {
	for _, variable := range []string{"GITSWARM_HOST", "GITSWARM_CONTEXT"} { // used as flag defaults
		t.Setenv(variable, "")
	}
	name := filepath.Join("..", "..", "docs", "reference", "cli.md")
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	const mark = "## Commands\n"
	before, after, found := strings.Cut(string(data), mark)
	if !found {
		t.Fatalf("%s has no line %q", name, mark)
	}
	want := reference(rootCommand(&cli.App{Stdout: io.Discard, Stderr: io.Discard}))
	if after == want {
		return
	}
	if !*update {
		t.Fatalf("%s is out of date; run go test ./cmd/gitswarm -run TestTheManual -update", name)
	}
	if err := os.WriteFile(name, []byte(before+mark+want), 0o644); err != nil {
		t.Fatal(err)
	}
}

// reference renders an index of the commands by help group, followed by a section for each command.
func reference(tree *cobra.Command) string {
	var index, pages strings.Builder
	for _, section := range root.Sections {
		fmt.Fprintf(&index, "\n**%s**\n\n| command | description |\n|---|---|\n", section.Title)
		for _, command := range section.Commands(tree, true) {
			document(&index, &pages, command)
		}
	}
	return index.String() + pages.String()
}

// document appends a command and its subcommands to the index and to the reference pages. A command
// that only groups subcommands has its own section only if it has a long help text.
func document(index, pages *strings.Builder, command *cobra.Command) {
	path := command.CommandPath()
	if command.Runnable() || command.Long != "" {
		fmt.Fprintf(index, "| [`%s`](#%s) | %s |\n", path, strings.ReplaceAll(path, " ", "-"), cell(command.Short))
		fmt.Fprintf(pages, "\n### %s\n\n", path)
		if command.Runnable() && path != "gitswarm cluster backup" { // which runs only as an alias
			fmt.Fprintf(pages, "`%s`\n\n", command.UseLine())
		}
		text := command.Long
		if text == "" {
			text = command.Short + "."
		}
		pages.WriteString(asMarkdown(text))
		if command.Example != "" {
			fmt.Fprintf(pages, "\n```\n%s\n```\n", regexp.MustCompile(`(?m)^  `).ReplaceAllString(command.Example, ""))
		}
		pages.WriteString(flagTable(command))
	}
	for _, child := range command.Commands() {
		if !child.Hidden {
			document(index, pages, child)
		}
	}
}

// asMarkdown converts a help text to Markdown. Indented lines become code blocks, tagged "text"
// because they are not commands.
func asMarkdown(text string) string {
	var b strings.Builder
	listing := false
	for line := range strings.SplitSeq(text, "\n") {
		if indented := strings.HasPrefix(line, "  "); indented != listing {
			if listing = indented; listing {
				b.WriteString("```text\n")
			} else {
				b.WriteString("```\n")
			}
		}
		b.WriteString(strings.TrimPrefix(line, "  ") + "\n")
	}
	if listing {
		b.WriteString("```\n")
	}
	return b.String()
}

func flagTable(command *cobra.Command) string {
	var b strings.Builder
	command.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name == "help" || f.Hidden {
			return
		}
		kind, usage := pflag.UnquoteUsage(f)
		switch kind {
		case "stringArray":
			kind = "string, repeatable"
		case "strings":
			kind = "comma-separated strings, repeatable"
		}
		name := "`--" + f.Name + "`"
		if f.Shorthand != "" {
			name = "`-" + f.Shorthand + "`, " + name
		}
		if f.DefValue != "" && f.DefValue != "false" && f.DefValue != "0" && f.DefValue != "0s" && f.DefValue != "[]" {
			usage += " (default `" + f.DefValue + "`)"
		}
		fmt.Fprintf(&b, "| %s | %s | %s |\n", name, kind, cell(usage))
	})
	if b.Len() == 0 {
		return ""
	}
	return "\n| flag | type | description |\n|---|---|---|\n" + b.String()
}

func cell(text string) string { return strings.ReplaceAll(text, "|", `\|`) }
