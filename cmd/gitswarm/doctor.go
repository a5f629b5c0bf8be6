package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli/root"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/daemon"
	"github.com/gitswarm/gitswarm/daemon/doctor"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/api"
)

func doctorCommand(a *cli.App) *cobra.Command {
	var dataDir string
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check system requirements and troubleshoot this host",
		Long: "Check that this host can run gitswarm, and print a fix for each problem found. The checks cover the\n" +
			"kernel, container runtime, cgroups, ports, clock, disk, firewall, daemon and recent crashes. You can run\n" +
			"the checks even if the daemon is stopped.\n\n" +
			"The exit code is 1 if a check fails. Warnings do not affect the exit code.",
		Example: "  gitswarm doctor\n  sudo gitswarm doctor -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file, err := readConfig(cli.DefaultConfigFile, false); err == nil && !cmd.Flags().Changed("data-dir") {
				dataDir = cmp.Or(file.DataDir, dataDir)
			}
			findings := doctor.Examine(cmd.Context(), dataDir, func(ctx context.Context) doctor.Finding { return checkDaemon(ctx, a) })
			failed := 0
			for _, f := range findings {
				if f.Result == "fail" {
					failed++
				}
			}
			if err := a.Show(findings, func(bool) { writeFindingsOf(a, findings) }); err != nil {
				return err
			}
			if failed > 0 {
				return &cli.ExitError{Code: 1}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", daemon.DefaultDataDir, "the daemon's data directory")
	return a.ListFlags(cmd)
}

func writeFindingsOf(a *cli.App, findings []doctor.Finding) {
	width := 0
	for _, f := range findings {
		width = max(width, len(f.Check))
	}
	for _, f := range findings {
		line := fmt.Sprintf("%s%s  %-*s  %s", a.Paint.State(f.Result), strings.Repeat(" ", 4-len(f.Result)), width, f.Check, f.Text)
		if f.Remedy != "" {
			line += "  → " + a.Paint.Cyan(f.Remedy)
		}
		fmt.Fprintln(a.Stdout, line)
		for detail := range strings.Lines(f.Details) {
			fmt.Fprintln(a.Stdout, strings.TrimRight("      "+detail, " \n"))
		}
	}
}

func checkDaemon(ctx context.Context, a *cli.App) doctor.Finding {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	client, err := a.Client()
	if err != nil {
		return doctor.Fail("set --host or GITSWARM_HOST", "%v", err)
	}
	var version api.Version
	if err := client.Get(ctx, "/v1/version", nil, &version); err != nil {
		return doctor.Warn("", "%v", err) // the error says what to do
	}
	return doctor.Pass("reachable at %s: %s", client.Host(), root.VersionLine(version))
}
