package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/daemon"
	"github.com/gitswarm/gitswarm/daemon/doctor"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/up"
)

// localDaemon tells up and down about the daemon that the configuration file describes.
func localDaemon() (up.Daemon, error) {
	config, err := localConfig()
	if err != nil {
		return up.Daemon{}, err
	}
	local := up.Daemon{Socket: config.Socket(), InCluster: config.InCluster, InLocalCluster: config.InLocalCluster, CheckBuilder: doctor.CanBuild}
	if err := config.Check(); err != nil {
		local.ConfigError = fmt.Errorf("invalid configuration in %s:\n%w", configNames(cli.DefaultConfigFile), err)
	}
	return local, nil
}

// localConfig returns the configuration of a daemon that is started without flags.
func localConfig() (daemon.Config, error) {
	flags := daemonFlags{
		dataDir: daemon.DefaultDataDir, runDir: daemon.DefaultRunDir, config: cli.DefaultConfigFile, level: "error",
		loginHeader: defaultLoginHeader,
	}
	return flags.read(&cobra.Command{})
}
