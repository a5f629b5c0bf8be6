package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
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
			"kernel, container runtime, image builder, cgroups, ports, clock, disk, firewall, configuration, daemon\n" +
			"and recent crashes. You can run the checks even if the daemon is stopped.\n\n" +
			"The exit code is 1 if a check fails. Warnings do not affect the exit code.",
		Example: "  gitswarm doctor\n  sudo gitswarm doctor -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			file, configuration := checkConfiguration()
			configuration.Check = "configuration"
			if !cmd.Flags().Changed("data-dir") {
				dataDir = cmp.Or(file.DataDir, dataDir)
			}
			host := doctor.Host{DataDir: dataDir, Runtime: file.Runtime, Containerd: file.Containerd}
			findings := host.Examine(cmd.Context(), func(ctx context.Context) doctor.Finding { return checkDaemon(ctx, a) })
			findings = append(findings, configuration)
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

// checkConfiguration fails if the daemon would not start, and warns of settings that it would ignore.
func checkConfiguration() (fileConfig, doctor.Finding) {
	remedy := "edit " + configNames(cli.DefaultConfigFile)
	file, warnings, _ := mergeConfigs(configFiles(cli.DefaultConfigFile), false) // localConfig returns the same error
	config, err := localConfig()
	if errors.Is(err, fs.ErrPermission) {
		return file, doctor.Warn("run it again with sudo", "%v", err)
	}
	if err != nil {
		return file, doctor.Fail(remedy, "%v", err)
	}
	report := doctor.Warn
	if err := config.Check(); err != nil {
		warnings = append(strings.Split(err.Error(), "\n"), warnings...)
		if !config.InCluster() {
			report = doctor.Fail
		}
	}
	if len(warnings) == 0 {
		return file, doctor.Pass("valid")
	}
	finding := report(remedy, "%s", warnings[0])
	finding.Details = strings.Join(warnings[1:], "\n")
	return file, finding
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
