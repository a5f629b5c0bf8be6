package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func TestEveryCommandForASourceOrStackTakesEnv(t *testing.T) {
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		needs := cmd.Flag("source") != nil || cmd.Flag("environment") != nil || strings.HasSuffix(cmd.Use, "SOURCE") || strings.Contains(cmd.Use, "STACK")
		if needs && !cmd.Hidden && cmd.Flag("env") == nil {
			t.Errorf("%s has no --env", cmd.CommandPath())
		}
		for _, child := range cmd.Commands() {
			walk(child)
		}
	}
	walk(rootCommand(cli.New()))
}
