// Package privileges decides which tests can run on this host. It asks probe.sh, which the scripts
// share as scripts/probe. It never acquires a privilege or installs a program.
package privileges

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
)

const (
	// strictEnv turns every skip into a failure. CI sets it.
	strictEnv = "GITSWARM_TEST_STRICT"
	// skipLogEnv names the file that collects skipped tests for the summary of scripts/stages. Each
	// line holds the reason, the package's directory and the test, separated by tabs.
	skipLogEnv = "GITSWARM_TEST_SKIPS"
)

//go:embed probe.sh
var script string

// These are read before a test can change them.
var (
	environment   = os.Environ()
	packageDir, _ = os.Getwd()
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
		cmd := exec.Command("/bin/sh", "-c", script, "probe", name)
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
	Name() string
	Fatal(args ...any)
	Skip(args ...any)
}

// Require skips the test unless the host meets every need. In CI, it fails the test instead.
func Require(t Test, needs ...Need) {
	t.Helper()
	reason := unmet(needs)
	if reason == nil {
		return
	}
	if err := recordSkip(t.Name(), reason); err != nil {
		t.Fatal(err)
	}
	t.Skip(reason)
}

// RequireForPackage is Require for TestMain: it exits unless the host meets every need.
func RequireForPackage(needs ...Need) {
	reason := unmet(needs)
	if reason == nil {
		return
	}
	if err := recordSkip("all tests", reason); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println("skipped all tests:", reason)
	os.Exit(0)
}

func unmet(needs []Need) error {
	for _, need := range needs {
		if reason := need(); reason != nil {
			return reason
		}
	}
	return nil
}

// recordSkip returns an error if the test must not be skipped.
func recordSkip(test string, reason error) error {
	if os.Getenv(strictEnv) != "" {
		return fmt.Errorf("%w, and %s forbids skipping", reason, strictEnv)
	}
	path := os.Getenv(skipLogEnv)
	if path == "" {
		return nil
	}
	log, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return fmt.Errorf("record a skipped test: %w", err)
	}
	_, err = fmt.Fprintf(log, "%s\t%s\t%s\n", reason, packageDir, test)
	return errors.Join(err, log.Close())
}
