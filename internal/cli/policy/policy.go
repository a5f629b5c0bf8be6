// Package policy implements `gitswarm policy`, which tests policy rules against their examples.
package policy

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/grant"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/policy/trial"
)

// Command returns the `gitswarm policy` command.
func Command(a *cli.App) *cobra.Command {
	return grant.PolicyCommand(a, testCommand(a))
}

func testCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "test [PATH]", Short: "Test policy rules against their examples, without a cluster", Args: cobra.MaximumNArgs(1),
		Long: "Test policy rules against the good and bad examples defined with them. You can run the tests without a\n" +
			"cluster. PATH is a rule file, or a directory in the repository whose .gitswarm/policies you want to\n" +
			"test.\n\n" +
			"The exit code is 1 if an example fails, a file is invalid, or no rules are found.",
		Example: "  gitswarm policy test\n  gitswarm policy test .gitswarm/policies/team.yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			path := append(args, ".")[0]
			set, err := loadRules(path)
			if err != nil {
				return fmt.Errorf("policy test: %w", err)
			}
			if len(set.Names) == 0 {
				return fmt.Errorf("policy test: no rules found in %s; add them to %s/NAME.yaml in the repository", path, rulefile.Folder)
			}
			report, err := trial.Run(cmd.Context(), set)
			if err != nil {
				return fmt.Errorf("policy test: %w", err)
			}
			if err := a.Show(report, func(bool) { writeReport(a, set, report) }); err != nil {
				return err
			}
			if report.Failed() > 0 {
				return &cli.ExitError{Code: 1}
			}
			return nil
		},
	})
}

// loadRules loads a rule file. Given a directory, it loads the rules of the repository that
// contains the directory.
func loadRules(path string) (*rulefile.Set, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		if info.Size() > rulefile.MaxBytes {
			return nil, fmt.Errorf("%s is larger than %d KiB; split it into several files", path, rulefile.MaxBytes>>10)
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		set, findings := rulefile.Read([]rulefile.File{{Name: path, Data: data}})
		if len(findings) > 0 {
			return nil, formatFindings(&gitsync.ListingError{Findings: findings})
		}
		return set, nil
	}
	root, _, err := worktree.FindUnpacked(path)
	if err != nil {
		return nil, err
	}
	dir, err := gitsync.OpenFolder(root)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	set, err := gitsync.FindRules(dir)
	return set, formatFindings(err)
}

// formatFindings expands a gitsync.ListingError into one "file:line: text" line per finding. Other
// errors are returned unchanged.
func formatFindings(err error) error {
	listingErr, ok := errors.AsType[*gitsync.ListingError](err)
	if !ok {
		return err
	}
	var lines []string
	for _, f := range listingErr.Findings {
		lines = append(lines, fmt.Sprintf("%s:%d: %s", f.File, f.Line, f.Text))
	}
	return errors.New(strings.Join(lines, "\n"))
}

func writeReport(a *cli.App, set *rulefile.Set, report trial.Report) {
	for _, example := range report.Examples {
		if !example.Passed {
			fmt.Fprintf(a.Stdout, "%s:%d: %s: %s\n", example.File, example.Line, a.Paint.Bold(example.Rule), example.Text)
		}
	}
	fmt.Fprintf(a.Stdout, "%s, %s: %s\n", cli.Plural(len(set.Names), "rule"), cli.Plural(len(report.Examples), "example"),
		map[bool]string{true: "all passed", false: fmt.Sprintf("%d failed", report.Failed())}[report.Failed() == 0])
	if len(report.Untried) > 0 {
		fmt.Fprintf(a.Stdout, "rules without examples: %s\n", strings.Join(report.Untried, ", "))
	}
}
