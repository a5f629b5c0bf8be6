// Command gitswarm-client is the gitswarm CLI without the daemon. It is smaller, starts faster and
// also builds for macOS and Windows. Commands that need daemon code are forwarded to the gitswarm
// binary in the same directory.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/grant"
	"github.com/gitswarm/gitswarm/internal/cli/root"
	"github.com/gitswarm/gitswarm/internal/util/build"
)

// version is the release, set by the linker: -X main.version=v1.2.3.
var version string

func main() {
	build.Release = version
	os.Exit(root.Run(rootCommand))
}

func rootCommand(a *cli.App) *cobra.Command {
	cmd := root.Command(a)
	cmd.AddCommand(forward("up"), forward("down"), forward("doctor"), forward("validate"), forward("release"),
		grant.PolicyCommand(a, forward("test")), forward("daemon"), forward("import"), forward("leave"))
	forwardPromotion(cmd, os.Args[1:])
	root.ApplyConventions(a, cmd)
	return cmd
}

// forward returns a command that hands the whole command line to the gitswarm binary.
func forward(name string) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: "Forwarded to the full binary, which runs only on Linux", DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			if runtime.GOOS != "linux" {
				return fmt.Errorf("%s is not part of the macOS and Windows clients\n%s", name, alternative(name))
			}
			return fmt.Errorf("%s needs the full binary in the same directory as gitswarm-client: %w\n%s", name, execFull(), alternative(name))
		},
	}
}

// alternative tells a user who has only the client what to do instead of a forwarded command.
func alternative(name string) string {
	switch name {
	case "validate":
		return "Run `gitswarm plan .` to have the cluster check this directory, or install the package on Linux."
	case "up", "down":
		return "It needs a cluster on this computer: install the package on Linux, for example in a virtual machine."
	case "daemon", "doctor", "import", "leave":
		return "Run it on the server: ssh -t USER@HOST sudo gitswarm " + name
	}
	return "Install the package on Linux, or run it in CI with the gitswarm image."
}

// execFull replaces this process with the gitswarm binary next to it. It returns only on failure.
func execFull() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	full := filepath.Join(filepath.Dir(self), "gitswarm")
	selfInfo, err1 := os.Stat(self)
	fullInfo, err2 := os.Stat(full)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if os.SameFile(selfInfo, fullInfo) {
		return fmt.Errorf("%s is gitswarm-client", full)
	}
	return syscall.Exec(full, os.Args, os.Environ())
}
