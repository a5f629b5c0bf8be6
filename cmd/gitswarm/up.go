package main

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/daemon"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/up"
)

// localDaemon tells up and down about the daemon that the configuration file describes.
func localDaemon() (up.Daemon, error) {
	flags := daemonFlags{dataDir: daemon.DefaultDataDir, runDir: daemon.DefaultRunDir, config: cli.DefaultConfigFile, level: "error"}
	config, err := flags.read(&cobra.Command{})
	return up.Daemon{Socket: config.Socket(), InCluster: config.InCluster, InLocalCluster: config.InLocalCluster}, err
}
