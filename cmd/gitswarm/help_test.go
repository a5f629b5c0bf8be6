package main

import (
	"io"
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

func TestEveryListTakesAnOutputFormat(t *testing.T) {
	root := rootCommand(&cli.App{Stdout: io.Discard, Stderr: io.Discard})
	for _, path := range []string{
		"status", "plan", "validate", "ps", "logs", "stats", "inspect", "history", "events", "doctor", "version",
		"source ls", "node ls", "node ps", "node inspect", "volume ls", "network ls", "network inspect", "network check", "token ls", "context ls", "cluster inspect",
	} {
		command, _, err := root.Find(strings.Fields(path))
		if err != nil || command.Flags().Lookup("output") == nil {
			t.Errorf("%s has no --output: %v", path, err)
		}
	}
}
