// Package privileges decides which tests can run on this host. It asks scripts/probe, as the demo
// does. It never acquires a privilege or installs a program.
package privileges

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
)

// strictEnv turns an unmet need into a failure. CI sets it.
const strictEnv = "GITSWARM_TEST_STRICT"

// PackageSkipped precedes the reason in the output of a test binary that ran none of its tests.
const PackageSkipped = "skipped all tests: "

// These are read before a test can change them.
var (
	environment = os.Environ()
	startDir, _ = os.Getwd()
)

// A Need returns nil if the host provides something, and otherwise the reason why it does not.
type Need func() error

// The levels of the probe. Each includes the ones before it.
var (
	// Root is needed to give files to other users, create device files and switch users.
	Root = level("root")
	// Namespaces is needed to create namespaces, mount file systems and configure networks.
	Namespaces = level("namespaces", "ip", "nft")
	// Containers is needed to create cgroups and run containers.
	Containers = level("containers", "ip", "nft", "runc")
)

func level(name string, programs ...string) Need {
	return sync.OnceValue(func() error {
		cmd := exec.Command(probePath(), name)
		cmd.Env, cmd.Dir = environment, "/"
		reason, err := cmd.CombinedOutput()
		switch {
		case err == nil:
			return Programs(programs...)()
		case len(reason) == 0:
			return fmt.Errorf("probe the host: %w", err)
		}
		return errors.New(string(bytes.TrimSpace(reason)))
	})
}

// probePath finds the probe above the directory in which the process started.
func probePath() string {
	for dir := startDir; ; dir = filepath.Dir(dir) {
		path := filepath.Join(dir, "scripts", "probe")
		if _, err := os.Stat(path); err == nil || dir == filepath.Dir(dir) {
			return path
		}
	}
}

// Programs is the need for programs on PATH.
func Programs(names ...string) Need {
	return func() error {
		for _, name := range names {
			if _, err := exec.LookPath(name); err != nil {
				return fmt.Errorf("%s is not installed", name)
			}
		}
		return nil
	}
}

// Test is the part of testing.TB that Require uses.
type Test interface {
	Helper()
	Fatal(args ...any)
	Skip(args ...any)
}

// Require skips the test unless the host meets every need. In CI, it fails the test instead.
func Require(t Test, needs ...Need) {
	t.Helper()
	for _, need := range needs {
		reason := need()
		if reason == nil {
			continue
		}
		if os.Getenv(strictEnv) != "" {
			t.Fatal(fmt.Sprintf("%v, and %s forbids skipping", reason, strictEnv))
		}
		t.Skip(reason)
	}
}

// RequireForPackage is Require for TestMain: it exits unless the host meets every need.
func RequireForPackage(needs ...Need) { Require(wholePackage{}, needs...) }

type wholePackage struct{}

func (wholePackage) Helper() {}

func (wholePackage) Fatal(args ...any) {
	fmt.Println(args...)
	os.Exit(1)
}

func (wholePackage) Skip(args ...any) {
	fmt.Println(PackageSkipped + fmt.Sprint(args...))
	os.Exit(0)
}
