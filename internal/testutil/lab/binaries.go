package lab

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
)

// Paths of the per-host binaries. An upgrade replaces OwnBinary with NextBinary.
const (
	ownBinaries = "/run/bin"
	OwnBinary   = ownBinaries + "/gitswarm"
	NextBinary  = ownBinaries + "/next/gitswarm"
)

// InstallBinaries installs a private copy of gitswarm on each host. Daemons started afterwards run
// that copy. It also installs a second build, with the given version, to upgrade to.
func (c *Cluster) InstallBinaries(ctx context.Context, gitswarm, next string) error {
	built := filepath.Join(c.dir, "next")
	root, err := ModuleRoot(ctx)
	if err != nil {
		return err
	}
	if err := runIn(ctx, root, "go", "build", "-trimpath", "-ldflags", "-s -w -X main.version="+next, "-o", built, "./cmd/gitswarm"); err != nil {
		return err
	}
	for _, h := range c.Hosts {
		dir := filepath.Join(h.Dir, "bin")
		err := errors.Join(
			os.MkdirAll(filepath.Join(dir, "next"), 0o755),
			runIn(ctx, dir, "cp", gitswarm, "gitswarm"), runIn(ctx, dir, "cp", gitswarm+"-shim", "gitswarm-shim"),
			runIn(ctx, dir, "cp", built, "next/gitswarm"), runIn(ctx, dir, "cp", c.lab.Bin+"-shim", "next/gitswarm-shim"),
			h.MountBinaries(ctx),
		)
		if err != nil {
			return err
		}
	}
	c.Bin = OwnBinary
	return nil
}

// MountBinaries bind-mounts the host's private binaries. Call it again after each boot.
func (h *Host) MountBinaries(ctx context.Context) error {
	if _, err := h.Exec(ctx, "mkdir", ownBinaries); err != nil {
		return err
	}
	_, err := h.Exec(ctx, "mount", "--bind", filepath.Join(h.Dir, "bin"), ownBinaries)
	return err
}

func runIn(ctx context.Context, dir, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	if text, err := cmd.CombinedOutput(); err != nil {
		return errors.Join(err, errors.New(string(text)))
	}
	return nil
}
