package main

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// stageBinaries copies two builds into the lab: the one that nodes start with, and the one that an
// upgrade installs. If no older build is given, these are the same build with different digests.
func (s *suite) stageBinaries(ctx context.Context) error {
	first := cmp.Or(s.upgradeFrom, s.lab.Bin)
	trailer := ""
	if s.upgradeFrom == "" {
		trailer = "next"
	}
	supports := func(command ...string) bool {
		help, _ := exec.CommandContext(ctx, first, append(command, "--help")...).Output() // an unknown command may fail
		return strings.Contains(string(help), "gitswarm "+strings.Join(command, " "))
	}
	s.routes, s.backups = supports("route", "ls"), supports("volume", "backup")
	s.failover = supports("volume", "failover") && supports("backup-target", "add")
	settings, _ := exec.CommandContext(ctx, first, "cluster", "set", "--help").Output()
	s.floating = strings.Contains(string(settings), "--floating-ip")
	s.kv = strings.Contains(string(settings), "--kv-write-rate")
	plan, _ := exec.CommandContext(ctx, first, "plan", "--help").Output()
	s.quorum = strings.Contains(string(plan), "--without") // released together with quorum groups
	restore, _ := exec.CommandContext(ctx, first, "volume", "restore", "--help").Output()
	s.continuous = strings.Contains(string(restore), "--before")
	_, err := os.Stat(filepath.Join(filepath.Dir(first), "gitswarm-builder"))
	s.builds = err == nil || s.binary == ""
	if slices.ContainsFunc(s.plan(), func(j job) bool { return j.scenario == buildScenario }) {
		if err := s.lab.InstallBuilder(ctx); err != nil {
			return err
		}
	}
	return errors.Join(copyBuild(first, s.staged(), ""), copyBuild(s.lab.Bin, filepath.Join(s.staged(), "next"), trailer))
}

func (s *suite) staged() string { return filepath.Join(s.lab.Dir, "staged") }

// copyBuild copies gitswarm and the binaries next to it, and appends a trailer to each.
func copyBuild(binary, dir, trailer string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, source := range map[string]string{
		"gitswarm":         binary,
		"gitswarm-shim":    filepath.Join(filepath.Dir(binary), "gitswarm-shim"),
		"gitswarm-client":  filepath.Join(filepath.Dir(binary), "gitswarm-client"),
		"gitswarm-builder": filepath.Join(filepath.Dir(binary), "gitswarm-builder"),
	} {
		content, err := os.ReadFile(source)
		if errors.Is(err, fs.ErrNotExist) && source != binary {
			continue // these are optional
		}
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, name), append(content, trailer...), 0o755); err != nil {
			return err
		}
	}
	return nil
}

// installBinaries hard-links the staged binaries into a host's directory, where an upgrade replaces
// them.
func (s *suite) installBinaries(h *lab.Host) error {
	return fs.WalkDir(os.DirFS(s.staged()), ".", func(name string, entry fs.DirEntry, err error) error {
		target := filepath.Join(h.Dir, "bin", name)
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			return os.MkdirAll(target, 0o755)
		}
		return os.Link(filepath.Join(s.staged(), name), target)
	})
}
