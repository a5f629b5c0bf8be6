// Package validate implements `gitswarm validate`, which checks Compose files without a cluster.
package validate

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/env"
)

// Command returns the `gitswarm validate` command.
func Command(a *cli.App) *cobra.Command {
	var environment, variables string
	var profiles []string
	cmd := &cobra.Command{
		Use:   "validate PATH…",
		Short: "Validate Compose files without a cluster",
		Long: "Validate (lint) Compose files without a cluster. The command classifies each key as honoured\n" +
			"(supported), warned (unsupported, but the stack runs without it) or refused (the stack cannot be\n" +
			"deployed). It prints warned and refused keys with their file and line. To include honoured keys, use -o\n" +
			"wide. It also names the documented ways in which each stack runs differently than under Docker Compose.\n\n" +
			"The command searches each PATH and its subdirectories for stacks in the same way that the cluster\n" +
			"searches a git repository, using gitswarm.yaml if it exists. If it skips a file that looks like a stack,\n" +
			"it lists the file and the reason. Files that git ignores are left out, as they are from a commit. Only a\n" +
			"stack's .env is read anyway, in place of the variables that the cluster stores.\n\n" +
			"The exit code is 1 if a stack is refused.",
		Example: "  gitswarm validate .\n  gitswarm validate . --env staging\n  gitswarm validate . --profile debug\n  gitswarm validate shop/compose.yaml -o json",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			all := validation{profiles: profiles}
			if err := all.readStored(a, variables); err != nil {
				return err
			}
			for _, path := range args {
				if err := all.validate(cmd.Context(), path, environment); err != nil {
					return err
				}
			}
			if err := a.Show(all, func(wide bool) { writeReport(a, all, wide) }); err != nil {
				return err
			}
			if all.Refused() {
				return &cli.ExitError{Code: 1}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&environment, "environment", "", "only validate this environment of gitswarm.yaml (default: all)")
	cmd.Flags().StringSliceVar(&profiles, "profile", nil, "Compose profiles to enable instead of those that the stacks select")
	cmd.Flags().StringVar(&variables, "env-file", "", "file that stands in for the variables stored in the cluster, such as .env.example")
	return a.ListFlags(cmd)
}

func (v *validation) readStored(a *cli.App, file string) error {
	if file == "" {
		return nil
	}
	values, err := env.ReadFile(a, file)
	v.stored = map[string]compose.StoredVariable{}
	for name, value := range values {
		v.stored[name] = compose.StoredVariable{Value: value, Public: true} // only the cluster knows which are exposed
	}
	return err
}

// writeReport prints what is not simply honoured, and with wide every key.
func writeReport(a *cli.App, report validation, wide bool) {
	if !wide {
		fmt.Fprint(a.Stdout, report.String())
		return
	}
	list := a.Table("CLASS", "FILE", "KEY", "TEXT")
	for _, file := range report.Files {
		for _, key := range file.Keys {
			list.Add(string(key.Class), fmt.Sprintf("%s:%d", key.File, key.Line), cli.OrDash(key.Key), cli.OrDash(key.Text))
		}
		for _, d := range file.Differences {
			text := differenceTexts[d.ID]
			if len(d.Services) > 0 {
				text = strings.Join(d.Services, ", ") + ": " + text
			}
			list.Add("differs", file.File, d.ID, text)
		}
	}
	for _, over := range report.PassedOver {
		list.Add("skipped", over.File, "-", over.Reason)
	}
	list.Write(a.Stdout)
}
