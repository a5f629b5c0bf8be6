package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func TestEveryCommandSaysWhatItDoesWithAnExample(t *testing.T) {
	root := rootCommand(&cli.App{Stdout: io.Discard, Stderr: io.Discard})
	var walk func(*cobra.Command)
	walk = func(command *cobra.Command) {
		if command.Short == "" || !strings.Contains(command.Example, "gitswarm ") && command.Name() != "help" {
			t.Errorf("%s: no summary or no example", command.CommandPath())
		}
		for _, child := range command.Commands() {
			if !child.Hidden {
				walk(child)
			}
		}
	}
	walk(root)
}

func helpText(t *testing.T, args ...string) string {
	t.Helper()
	var text strings.Builder
	root := rootCommand(&cli.App{Stdout: &text, Stderr: io.Discard})
	root.SetArgs(args)
	must(t, root.Execute())
	return text.String()
}

func TestRootHelpFitsOneScreen(t *testing.T) {
	text := helpText(t, "--help")
	if commands, lines := strings.Count(text, "\n  "), strings.Count(text, "\n"); commands == 0 || commands > 25 || lines > 40 {
		t.Errorf("the help has %d commands in %d lines, want at most 25 in 40:\n%s", commands, lines, text)
	}
	for line := range strings.SplitSeq(text, "\n") {
		if len(line) > 80 {
			t.Errorf("wider than 80 columns: %s", line)
		}
	}
}

func TestHelpAllListsEveryCommandAndNoAlias(t *testing.T) {
	text := helpText(t, "help", "--all")
	listed := 0
	walkCommands(commandTree(), func(command *cobra.Command) {
		if _, path, found := strings.Cut(command.CommandPath(), " "); found {
			if listed++; !strings.Contains(text, "\n  "+path+" ") {
				t.Errorf("%s is missing; add it to root.Sections", path)
			}
		}
	})
	commands, _, _ := strings.Cut(text, "Global flags")
	if got := strings.Count(commands, "\n  "); got != listed {
		t.Errorf("%d commands are listed, want %d", got, listed)
	}
}

func TestCommandsUseTheSameVerbsAndFlags(t *testing.T) {
	synonyms := strings.Fields("list delete remove put show describe update")
	reports := strings.Fields("ls inspect ps check status plan validate logs stats history events doctor version")
	walkCommands(commandTree(), func(command *cobra.Command) {
		path, flags := command.CommandPath(), command.Flags()
		if slices.Contains(synonyms, command.Name()) {
			t.Errorf("%s: use ls, rm, set or inspect", path)
		}
		if slices.Contains(reports, command.Name()) && flags.Lookup("output") == nil {
			t.Errorf("%s has no --output", path)
		}
		if wait := flags.Lookup("wait"); wait != nil && !wait.Hidden && flags.Lookup("timeout") == nil {
			t.Errorf("%s has --wait without --timeout", path)
		}
		for _, name := range []string{"output", "quiet", "yes"} {
			if flag := flags.Lookup(name); flag != nil && flag.Shorthand != name[:1] {
				t.Errorf("%s has --%s without -%s", path, name, name[:1])
			}
		}
	})
}
