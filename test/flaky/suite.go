package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// recordEnv names the directory in which this program, run by `go test -exec`, saves test binaries.
const recordEnv = "GITSWARM_FLAKY_RECORD"

// A suite is a test binary and the way that a make target runs it.
type suite struct {
	Package string `json:"-"` // directory, relative to where make ran
	Binary  string
	Dir     string
	Args    []string
	Env     []string
}

// collect runs the make targets with this program in the place of each test binary. The Makefile
// therefore remains the only list of packages, filters, build tags and environment variables.
func collect(ctx context.Context, dir string, targets []string) ([]suite, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "make", append([]string{"--silent", "TESTFLAGS=-exec '" + self + "'"}, targets...)...)
	cmd.Env = append(os.Environ(), recordEnv+"="+dir)
	cmd.Stderr = os.Stderr // progress
	if output, err := cmd.Output(); err != nil {
		return nil, fmt.Errorf("compile the tests: %w\n%s", err, output)
	}
	files, err := filepath.Glob(filepath.Join(dir, "*", "suite.json"))
	if err != nil {
		return nil, err
	}
	suites := make([]suite, len(files))
	for i, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(data, &suites[i]); err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		if suites[i].Package, err = filepath.Rel(root, suites[i].Dir); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(suites, func(a, b suite) int { return strings.Compare(a.Package, b.Package) })
	return suites, nil
}

// record saves the command that `go test` wants to run, without running it.
func record(dir string, command []string) error {
	dir, err := os.MkdirTemp(dir, "")
	if err != nil {
		return err
	}
	s := suite{Binary: filepath.Join(dir, filepath.Base(command[0])), Args: command[1:]}
	s.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, recordEnv+"=") })
	if s.Dir, err = os.Getwd(); err != nil {
		return err
	}
	// go test deletes its binary afterwards. Unlike a rename, mv works across file systems.
	if output, err := exec.Command("mv", command[0], s.Binary).CombinedOutput(); err != nil {
		return fmt.Errorf("keep the test binary: %w: %s", err, output)
	}
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "suite.json"), data, 0o600)
}
