package build

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	queryTimeout = 10 * time.Second

	// noDaemon stops `gitswarm version` from contacting a daemon. Old daemons (below
	// swarm.DirectUpgradeLevel) set only this environment variable when they check a new binary.
	noDaemon = "GITSWARM_HOST=unix:///dev/null"
)

// Query runs the gitswarm binary at path and returns its version.
func Query(ctx context.Context, path string) (control.Version, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, "version", "-o", "json")
	cmd.Env = []string{noDaemon, "NO_COLOR=1"} // with a second variable, ForCaller reports the real level
	cmd.Dir, cmd.WaitDelay = "/", time.Second
	output, err := cmd.Output()
	if err != nil {
		return control.Version{}, fmt.Errorf("query version of %s: %w", path, errors.Join(err, ctx.Err()))
	}
	var versions struct {
		Client control.Version `json:"client"`
	}
	if err := json.Unmarshal(output, &versions); err != nil {
		return control.Version{}, fmt.Errorf("query version of %s: %w", path, err)
	}
	return versions.Client, nil
}

// ForCaller returns the version to report to the parent process. This is normally the result of
// Version.
//
// The exception is an old daemon (below swarm.DirectUpgradeLevel) that is checking this binary
// before an upgrade. Such a daemon rejects a binary that is more than one data level (state format
// version) ahead. ForCaller therefore reports the daemon's level plus one, which this build also
// supports.
func ForCaller(ctx context.Context) control.Version {
	version := Version()
	if !slices.Equal(os.Environ(), []string{noDaemon}) {
		return version
	}
	parent := fmt.Sprintf("/proc/%d/", os.Getppid())
	cmdline, err := os.ReadFile(parent + "cmdline")
	if err != nil || !slices.Contains(strings.Split(string(cmdline), "\x00")[1:], "daemon") {
		return version
	}
	// /proc/PID/exe still refers to the running binary after a package manager replaces the file.
	if daemon, err := Query(ctx, parent+"exe"); err == nil && daemon.Level > 0 {
		version.Level = swarm.LevelFor(version.Level, daemon.Level)
	}
	return version
}
